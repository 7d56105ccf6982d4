package read

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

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
