package read

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/parse"
)

// documents returns an error if the query looks for JSON in a BLOB, as with value->>'a' in a topic.
// DuckDB would turn the bytes into a text that is no JSON, and answer NULL. A query of several
// SELECT may give another column the same name, so it is left alone.
func (p *planner) documents() error {
	if !strings.Contains(p.Text, "->") || len(parse.Keywords(p.Text, "select")) > 1 {
		return nil
	}
	for _, c := range p.Columns {
		if c.At < 0 {
			continue
		}
		_, _, end := parse.QualifiedName(p.Text, c.At)
		dash := parse.TokenAt(p.Text, end)
		if !dash.IsSymbol("-") || !parse.TokenAt(p.Text, dash.End).IsSymbol(">") || !p.isBlob(c.Names) {
			continue
		}
		written := p.Text[c.At:end]
		return problem.New(problem.TypeMismatch, "%s is a BLOB, and -> and ->> need JSON", written).
			WithHint("write decode(%s)::JSON if it holds JSON", written).At(p.Position(c.At))
	}
	return nil
}

// isBlob reports whether a column of a table is meant, and no alias, and is a BLOB.
func (p *planner) isBlob(written []string) bool {
	name, named := written[len(written)-1], 0
	for t := range parse.Tokens(p.Text) {
		if isName(t, name) {
			named++
		}
	}
	for _, c := range p.Columns {
		if strings.EqualFold(c.Names[len(c.Names)-1], name) {
			named--
		}
	}
	if named != 0 {
		return false
	}
	for _, r := range p.Tables {
		for _, t := range p.plan.Tables {
			if r.CTE || !strings.EqualFold(t.Name, r.Name) {
				continue
			}
			if column, ok := columnIn(r, t, written); ok {
				place, _ := t.Schema().Column(column)
				return t.Schema().Columns[place].Type.Kind == datum.Blob
			}
		}
	}
	return false
}
