package read

import (
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// blobs replaces blob literals such as X'00ff', which DuckDB reads as the text x00ff.
func (p *planner) blobs() error {
	for _, b := range parse.Blobs(p.Text) {
		digits := p.Text[b.Start+2 : b.End-1]
		if _, err := hex.DecodeString(digits); err != nil {
			return problem.New(problem.SyntaxError, "X'%s' is not made of pairs of hexadecimal digits", digits).At(p.Position(b.Start))
		}
		var escaped strings.Builder
		for i := 0; i < len(digits); i += 2 {
			escaped.WriteString(`\x` + digits[i:i+2])
		}
		p.plan.edits = append(p.plan.edits, edit{at: b.Start, end: b.End, with: "'" + escaped.String() + "'::BLOB"})
	}
	return nil
}

// viewName matches the names of tables' views. DuckDB uses them in the column names of expressions
// with subqueries.
var viewName = regexp.MustCompile(`(?:` + duck.Catalog + `\.` + duck.Internal + `\.|"temp"\.main\.(?:written|seen\d+)_)(\w+)(?: AS ("(?:[^"]|"")*"|\w+))?`)

// columnsOf describes a result's columns. If DuckDB has made a name from an expression, columnsOf
// puts the names of the user's tables and operators into it.
func (p *Plan) columnsOf(in []duck.Column) []result.Column {
	out := make([]result.Column, len(in))
	for i, c := range in {
		out[i] = result.Column{Name: c.Name, Type: c.Type}
		if len(p.planner.Arrows) > 0 {
			out[i].Name = strings.ReplaceAll(c.Name, tightArrow, "->")
		}
		if strings.Contains(c.Name, "(") {
			out[i].Name = duck.WithEnumNames(parse.WithoutRichEdits(out[i].Name))
		}
		if strings.Contains(p.sql, builtin.JoinBytes) {
			out[i].Name = strings.ReplaceAll(out[i].Name, builtin.JoinBytes, "||")
		}
		if strings.Contains(c.Name, duck.Internal+".") || strings.Contains(c.Name, `"temp".main.`) {
			out[i].Name = viewName.ReplaceAllStringFunc(out[i].Name, p.written)
		}
	}
	for _, n := range p.planner.Nulls {
		i := n.Index(len(out))
		switch {
		case i < 0:
		case n.List && out[i].Type == "INTEGER[]":
			out[i].Type = "TEXT[]"
		case out[i].Type == datum.Integer.String():
			out[i].Type = p.planner.typeOfNull(n).String()
		}
	}
	return out
}

// typeOfNull returns the type that PostgreSQL gives a NULL without a type: TEXT, or that of the
// list or blob that || joins with it, or of the number that is added to it.
func (p *planner) typeOfNull(n references.Null) datum.Type {
	for _, r := range p.Tables {
		for _, t := range p.plan.Tables {
			if n.Joined == nil || !strings.EqualFold(t.Name, r.Name) {
				continue
			}
			if name, ok := columnIn(r, t, n.Joined); ok {
				place, _ := t.Schema().Column(name)
				if c := t.Schema().Columns[place]; n.Number || c.Type.Kind == datum.List || c.Type.Kind == datum.Blob {
					return c.Type
				}
			}
		}
	}
	if v, err := datum.ParseNumber(strings.TrimPrefix(n.Digits, "-")); n.Digits != "" && err == nil {
		return datum.TypeOf(v)
	}
	if n.Number {
		return datum.Type{Kind: datum.Integer}
	}
	return datum.Type{Kind: datum.Text}
}

// written returns the name of the table for that of its view, with the alias if that is different.
func (p *Plan) written(view string) string {
	parts := viewName.FindStringSubmatch(view)
	for _, t := range p.Tables {
		if parts[1] != duck.ViewName(t.ID) && parts[1] != duck.FullViewName(t.ID) {
			continue
		}
		if parts[2] == "" || strings.EqualFold(strings.Trim(parts[2], `"`), t.Name) {
			return t.Name
		}
		return t.Name + " AS " + parts[2]
	}
	return view
}

// In DuckDB, -> has a lower precedence than all other operators. Where that matters, it is replaced
// by an operator with the same precedence as ->>.

// tightArrow is the name of that operator. Putting tightener before an arrow makes it one.
const (
	tightArrow = "@->"
	tightener  = "@"
)

// tighten gives the arrows the precedence that they have in PostgreSQL.
func (p *planner) tighten() {
	slices.Sort(p.Arrows)
	for _, at := range slices.Compact(p.Arrows) {
		p.plan.edits = append(p.plan.edits, edit{at: at, end: at, with: tightener})
	}
}

// joinBytes replaces || where its result becomes a BLOB.
func (p *planner) joinBytes() {
	for _, at := range p.ByteJoins(p.bytes) {
		p.plan.edits = append(p.plan.edits, edit{at: at, end: at + len("||"), with: " " + builtin.JoinBytes + " "})
	}
}

// joinLists applies parse.JoinListEdits. It follows all other edits of expressions.
func (p *planner) joinLists() {
	openings, replacements := parse.JoinListEdits(p.Text)
	for _, e := range openings {
		p.plan.edits = slices.Insert(p.plan.edits, 0, edit{at: e.Start, end: e.End, with: e.With})
	}
	for _, e := range replacements {
		p.plan.edits = append(p.plan.edits, edit{at: e.Start, end: e.End, with: e.With})
	}
}
