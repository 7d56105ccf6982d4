package read

import (
	"errors"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/duck/duckerror"
	"kalamlog.dev/kalam/query/parse"
)

// readProblem converts an error of DuckDB for the plan's query to a problem that users understand,
// with the position in the text that they wrote.
func (p *Plan) readProblem(err error) error {
	var e *duck.Error
	if !errors.As(err, &e) {
		return err
	}
	q := duckerror.Translate(e, duckerror.Scope{Suggest: p.meantColumn, Missing: p.missingIn}).Because(err)
	if at := p.position(e.Position); at > 0 {
		q = q.At(at)
	}
	if q.Code != problem.UnknownColumn {
		return q
	}
	if q.Position == 0 && q.Subject != "" {
		q = q.At(parse.Locate(p.Text, q.Subject))
	}
	return parse.ExplainUnknownColumn(p.Text, q)
}

// missingIn returns a problem if the query uses a column that a table does not have, otherwise nil.
// In a subquery, DuckDB reports such a column as a missing table.
func (p *Plan) missingIn(table string, at int) *problem.Error {
	at = p.position(at) - 1
	if at < 0 {
		return nil
	}
	names, _, _ := parse.QualifiedName(string([]rune(p.Text)[at:]), 0)
	if len(names) < 2 || !strings.EqualFold(names[len(names)-2], table) {
		return nil
	}
	column := names[len(names)-1]
	for _, ref := range p.planner.Tables {
		if !strings.EqualFold(ref.Alias, table) {
			continue
		}
		for _, t := range p.Tables {
			if _, ok := columnIn(ref, t, names[len(names)-1:]); !ok && strings.EqualFold(t.Name, ref.Name) {
				return duckerror.NotInTable(column, table).WithHint("%s", p.meantColumn(column, ""))
			}
		}
	}
	return nil
}

// meantColumn returns a hint for a column that does not exist, "" if there is no similar one.
func (p *Plan) meantColumn(name, candidates string) string {
	if near := p.nearest(name, candidates); near != "" {
		return "did you mean \"" + near + "\"?"
	}
	return ""
}

// nearest returns the column that the user may have meant, from DuckDB's candidates and the tables'
// columns.
func (p *Plan) nearest(name, candidates string) string {
	var names []string
	for c := range strings.SplitSeq(candidates, ",") {
		c = strings.Trim(strings.TrimSpace(c), `"`)
		names = append(names, c[strings.LastIndexByte(c, '.')+1:])
	}
	for _, t := range p.Tables {
		for _, c := range t.Schema().Columns {
			if !c.Hidden {
				names = append(names, c.Name)
			}
		}
	}
	if slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) }) {
		return ""
	}
	return suggest.Closest(name, names)
}

// explainSameNames replaces the error with which DuckDB refuses a table that has two columns whose
// names differ only in case. Earlier releases allowed ALTER TABLE to add such a column.
func (p *Plan) explainSameNames(err error) error {
	if _, ok := errors.AsType[*duck.Error](err); !ok {
		return err
	}
	for _, t := range p.Tables {
		seen := map[string]string{}
		for _, name := range t.Schema().ColumnNames() {
			if other, ok := seen[strings.ToLower(name)]; ok {
				return problem.New(problem.Ambiguous, "columns %q and %q of %s differ only in case: the table can only be read by its key or an index",
					other, name, t.QualifiedName()).WithHint("rename one of them with ALTER TABLE ... RENAME COLUMN").Because(err)
			}
			seen[strings.ToLower(name)] = name
		}
	}
	return err
}

// misread returns an error if a condition compares a date with a text such as '1/2/24'. DuckDB finds
// that only when it looks at a row.
func (p *Plan) misread(c *call.Call) error {
	if !slices.ContainsFunc(p.literals, p.isMisread) {
		return nil
	}
	budget := meter.DefaultBudget()
	for _, e := range p.edits {
		for _, s := range e.scans {
			if s.barrier != nil {
				continue
			}
			where, known := p.withLiterals(s.where)
			where, err := c.Fix(where)
			if !known || err != nil {
				continue
			}
			for _, n := range expr.Conjuncts(where) {
				if program, err := expr.CompileFilterWithin(budget, n, s.table.Schema().Fields()); err == nil && program.Misread() != nil {
					return call.Statement{Text: p.Text}.Locate(program.Misread())
				}
			}
		}
	}
	return nil
}

// isMisread reports whether there is such a text at a place of the query.
func (p *Plan) isMisread(at int) bool {
	v, ok := parse.LiteralAt(p.Text, at)
	return ok && v.Kind() == datum.Text && datum.CheckCast(v.String(), datum.Type{Kind: datum.Date}) != nil
}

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
