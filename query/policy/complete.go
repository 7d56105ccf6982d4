package policy

import (
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/query/predicate"
)

// Complete returns an engine whose conditions read no table when they are evaluated. The set of
// each expr.Probe in them is a *ValueSet.
func (e *Engine) Complete() *Engine {
	next := *e
	next.complete = true
	return &next
}

// Among is like Complete, for a caller that needs only some rows of the table. Its conditions may
// hide other rows, so that a large subquery reads only the parents of these.
func (e *Engine) Among(rows *predicate.Rows) *Engine {
	next := e.Complete()
	next.among, next.amongDigest = nil, ""
	for _, c := range rows.Columns() {
		if len(c.Values) == 0 || len(c.Values) > predicate.MaxKeys {
			continue
		}
		in := expr.In{X: expr.Column{Name: rows.Table.Schema().Columns[c.Place].Name}}
		for _, v := range c.Values {
			in.List = append(in.List, expr.Literal{Value: v})
		}
		next.among, next.amongDigest = append(next.among, in), digest(next.amongDigest, expr.SQL(in))
	}
	return next
}
