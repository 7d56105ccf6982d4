package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// Where a query merges equal values of citext, it compares their lower case and returns one of them.

func ignoresCase(x typed) bool { return pgfunc.IgnoresCase(x.Type) }

// distinctKeys returns the expressions of DISTINCT ON. A plain DISTINCT needs them for a citext.
func (q *query) distinctKeys() []typed {
	keys := q.distinctOn
	if all := when(q.distinct && keys == nil, valuesOf(q.targets)); slices.ContainsFunc(all, ignoresCase) {
		keys = all
	}
	return each(keys, pgfunc.Folded)
}

// foldGroups groups q by the lower case of its citext keys.
func (a orderTranslator) foldGroups(q *query) {
	for i, key := range q.group {
		if !ignoresCase(key) {
			continue
		}
		var represent func(*sqltree.Node) *sqltree.Node
		represent = func(n *sqltree.Node) *sqltree.Node {
			switch {
			case n.Equal(key.Node):
				return sqltree.Aggregate.With("min", sqltree.List.Of(n))
			case n.Is(sqltree.Over): // its call is no aggregate of the group
				return n.Replace(func(part *sqltree.Node) *sqltree.Node {
					if part == n || part == n.Args[0] || n.Args[0].Is(sqltree.Filter) && part == n.Args[0].Args[0] {
						return nil
					}
					return represent(part)
				})
			}
			return when(n.Is(sqltree.Aggregate) || n.Is(sqltree.Filter) || n.Is(sqltree.WithinGroup), n)
		}
		q.group[i], q.having = pgfunc.Folded(key), q.having.Replace(represent)
		for k := range q.targets {
			q.targets[k].Node = q.targets[k].Node.Replace(represent)
		}
		for k := range q.order {
			q.order[k].Node = q.order[k].Node.Replace(represent)
		}
		for k := range q.distinctOn {
			q.distinctOn[k].Node = q.distinctOn[k].Node.Replace(represent)
		}
	}
}

// foldUnion returns the distinct rows of q, a UNION ALL whose columns include a citext.
func (a orderTranslator) foldUnion(st *pg.SelectStmt, q *query) *query {
	outer := a.sortedOutside(q)
	outer.distinct = true
	if hasTies(st) {
		return a.withTies(st, outer)
	}
	return outer
}

// extreme translates GREATEST or LEAST of citexts.
func extreme(op pg.MinMaxOp, xs []typed) typed {
	keys := each(xs, func(x typed) *sqltree.Node { return pgfunc.Folded(x).Node })
	best := sqltree.Call.With([]string{"greatest", "least"}[op-pg.MinMaxOp_IS_GREATEST], keys...)
	branches := make([]*sqltree.Node, len(xs))
	for i, x := range xs {
		branches[i] = sqltree.When.Of(sqltree.Infix.With("=", keys[i], best), x.Node)
	}
	return typed{Node: sqltree.Group.Of(sqltree.Case.Of(branches...)), Type: xs[0].Type}
}
