package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/plan"
)

// resolve returns a bound expression over symbols, and r joined with its subqueries. r is nil in FROM.
func (p *planner) resolve(r *relation, n expr.Node) (*relation, expr.Node) {
	n = p.Expand(n, func(c plan.Column) expr.Node {
		switch l := p.Lazy[c]; {
		case l == nil:
		case r == nil:
			refuse("it has a subquery in ON")
		case !slices.Contains(r.symbols, p.columns[c]):
			r, p.columns[c] = p.subquery(r, l)
		}
		return ref(p.columns[c])
	})
	return r, n
}

// plain is resolve for an expression that cannot have subqueries.
func (p *planner) plain(s *plan.Scalar) expr.Node {
	_, n := p.resolve(nil, s.Node)
	return n
}

// where is open for a filter.
func (p *planner) where(in *plan.Node, conditions []*plan.Condition) (*relation, []expr.Node) {
	r, correlated := p.open(in)
	for _, c := range conditions {
		var n expr.Node
		if l := p.LazyOf(c.Node); l != nil && l.Kind == plan.Member { // here, NULL has the effect of false
			inner, on := p.open(l.Rows)
			r, n = p.resolve(r, l.Fields[0].Node)
			r = p.join(dataflow.MarkJoin, r, inner, append(on, expr.Binary{Op: "=", L: n, R: ref(p.columns[l.Value])}))
			n = ref(r.Name)
		} else {
			r, n = p.resolve(r, c.Node)
		}
		if r.provides(n) {
			r = p.filter(r, n)
		} else {
			correlated = append(correlated, n)
		}
	}
	return r, correlated
}

// subquery joins r with a subquery, and returns the symbol of its value.
func (p *planner) subquery(r *relation, l *plan.Lazy) (*relation, string) {
	switch l.Kind {
	case plan.Member:
		refuse("it has NOT IN, or IN with a subquery inside an expression; use EXISTS or NOT EXISTS")
	case plan.List:
		refuse("it uses ANY, ALL or ARRAY with a subquery")
	case plan.Record, plan.Series:
		refuse("it uses a record or a series as a value")
	case plan.Single:
		inner := p.build(l.Rows)
		if !slices.ContainsFunc(p.keys(inner), func(key []string) bool { return len(key) == 0 }) {
			refuse("a scalar subquery needs an aggregate without GROUP BY, or ORDER BY with LIMIT 1")
		}
		return p.join(dataflow.LeftJoin, r, inner, nil), p.columns[l.Value]
	case plan.Exists:
	}
	inner, on := p.open(l.Rows)
	r = p.join(dataflow.MarkJoin, r, inner, on)
	return r, r.Name
}
