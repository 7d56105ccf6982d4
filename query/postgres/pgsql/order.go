package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// orderTranslator translates the clauses that sort, group and limit rows, and windows.
type orderTranslator struct{ *analyzer }

// outputColumn returns the target that an item of a clause refers to by its name or number, or nil.
func (a orderTranslator) outputColumn(n *pg.Node, q *query, clause string) (found *target) {
	if c := n.GetAConst(); c != nil {
		i := int(c.GetIval().GetIval())
		if c.GetIval() == nil {
			a.fail(c.Location, problem.SyntaxError, "non-integer constant in %s", clause)
		} else if i < 1 || i > len(q.targets) {
			a.invalid(c.Location, "42P10", "%s position %d is not in select list", clause, i)
		}
		return &q.targets[i-1]
	}
	table, name := qualified(n.GetColumnRef().GetFields())
	for i, t := range q.targets {
		if table != "" || t.name != name {
			continue
		}
		if found != nil && !found.Node.Equal(t.Node) {
			a.fail(location(n), problem.Ambiguous, "%s %q is ambiguous", clause, name)
		}
		found = &q.targets[i]
	}
	return found
}

// sameSubquery returns the target that equals an expression with a subquery, or nil. A second
// translation would differ in its aliases.
func (q *query) sameSubquery(n *pg.Node) *target {
	if n.GetColumnRef() != nil || !hasSubquery(n) {
		return nil
	}
	text := func(n *pg.Node) string {
		tree := queryTree("SELECT 1")
		firstItem(tree).Node = n.Node
		return deparsed(tree)
	}
	want := text(n)
	for i, t := range q.targets {
		if t.tree != nil && hasSubquery(t.tree) && text(t.tree) == want {
			return &q.targets[i]
		}
	}
	return nil
}

// key translates an item of ORDER BY, DISTINCT ON or GROUP BY.
func (a orderTranslator) key(n *pg.Node, q *query, s *scope, clause string) typed {
	t := a.outputColumn(n, q, clause)
	if t == nil {
		t = q.sameSubquery(n)
	}
	if t == nil {
		if t = (&target{typed: a.expr(n, s)}); q.set != nil {
			a.unsupported(location(n), "an expression in ORDER BY of a set operation")
		}
	}
	t.typed = a.known(t.typed)
	operatorTranslator(a).comparands("=", t.typed, t.typed, location(n))
	return t.typed
}

func (a orderTranslator) orderBy(list []*pg.Node, q *query, s *scope) []pgfunc.Sort {
	return each(list, func(n *pg.Node) pgfunc.Sort {
		return a.sorted(n.GetSortBy(), a.key(n.GetSortBy().Node, q, s, "ORDER BY"))
	})
}

// sortedStably returns q with a sort that keeps the order of ties. PostgreSQL expands set-returning
// functions after sorting, so the elements of a row stay together and in order.
func (a orderTranslator) sortedStably(q *query) *query {
	outer := a.withKeyColumns(q)
	outer.order = append(outer.order, pgfunc.Sort{Expr: of(pgvalue.Int8, rowNumber())})
	return outer.withColumnsOf(q)
}

// withKeyColumns moves the sort and the limit of q to an outer query, which also returns the keys.
func (a orderTranslator) withKeyColumns(q *query) *query {
	inner := *q
	inner.targets, inner.order, inner.with, inner.tail = slices.Clone(q.targets), when(q.distinctOn != nil, q.order), nil, tail{}
	place := func(by pgfunc.Sort) int {
		return slices.IndexFunc(inner.targets, func(t target) bool { return t.Node.Equal(by.Node) })
	}
	for _, by := range q.order {
		if place(by) < 0 {
			inner.targets = append(inner.targets, target{typed: by.Expr, name: "key"})
		}
	}
	outer := a.wrap(&inner)
	outer.order = each(q.order, func(by pgfunc.Sort) pgfunc.Sort {
		return pgfunc.Sort{Expr: outer.targets[place(by)].typed, Direction: by.Direction}
	})
	outer.with, outer.tail = q.with, q.tail
	return outer
}

// withColumnsOf removes the columns that q has in addition to those of the query that it wraps.
func (q *query) withColumnsOf(inner *query) *query {
	q.targets = q.targets[:len(inner.targets)]
	for i, t := range inner.targets {
		if t.Type.OID == pgvalue.Unknown { // the context still determines its type
			q.targets[i] = t
		}
	}
	return q
}

// sortedOutside sorts the rows of a set operation in an outer query, which can compute its keys.
func (a orderTranslator) sortedOutside(q *query) *query {
	outer := a.wrap(&query{with: q.with, set: q.set, targets: q.targets})
	for _, by := range q.order {
		by.Expr = outer.targets[slices.IndexFunc(q.targets, func(t target) bool { return t.Node.Equal(by.Node) })].typed
		outer.order = append(outer.order, by)
	}
	outer.tail = q.tail
	return outer
}

// sortList translates the ORDER BY of an aggregate or window.
func (a orderTranslator) sortList(list []*pg.Node, s *scope) []pgfunc.Sort {
	return each(list, func(n *pg.Node) pgfunc.Sort {
		by := n.GetSortBy()
		return a.sorted(by, a.known(a.expr(by.Node, s)))
	})
}

func (a orderTranslator) sorted(by *pg.SortBy, x typed) pgfunc.Sort {
	_, op := qualified(by.UseOp)
	if op != "" && op != "<" && op != ">" {
		a.unsupported(by.Location, "this ordering operator")
	}
	a.check(location(by.Node), pgfunc.CheckOrdered(x.Type))
	desc := by.SortbyDir == pg.SortByDir_SORTBY_DESC || op == ">"
	first := by.SortbyNulls == pg.SortByNulls_SORTBY_NULLS_FIRST || desc && by.SortbyNulls != pg.SortByNulls_SORTBY_NULLS_LAST
	return pgfunc.Sort{Expr: x, Direction: pgfunc.Direction{Desc: desc, NullsFirst: first}}
}

func has(list []typed, node *sqltree.Node) bool {
	return slices.ContainsFunc(list, func(x typed) bool { return x.Node.Equal(node) })
}

func (a orderTranslator) distinct(list []*pg.Node, q *query, s *scope) {
	if q.distinct = len(list) > 0; !q.distinct {
		return
	}
	if list[0].GetNode() != nil {
		if s.unnests {
			a.unsupported(location(list[0]), "DISTINCT ON with a set-returning function in the select list")
		}
		q.distinctOn = each(list, func(n *pg.Node) typed { return a.key(n, q, s, "DISTINCT ON") })
		for _, by := range q.order[:min(len(q.order), len(list))] {
			if !has(q.distinctOn, by.Node) {
				a.invalid(location(list[0]), "42P10", "SELECT DISTINCT ON expressions must match initial ORDER BY expressions")
			}
		}
		return
	}
	for _, by := range q.order {
		if !slices.ContainsFunc(q.targets, func(t target) bool { return t.Node.Equal(by.Node) }) {
			a.invalid(-1, "42P10", "for SELECT DISTINCT, ORDER BY expressions must appear in select list")
		}
	}
}

// sortByDistinctKeys appends the keys of DISTINCT ON to ORDER BY, because PostgreSQL sorts by all of them.
func (a orderTranslator) sortByDistinctKeys(q *query) {
	if a.release04 || a.defines && !a.stores { // a policy keeps its form
		return
	}
	if q.tail == (tail{}) && (a.Standing || a.materializes) { // their rows have no order
		return
	}
	for _, key := range q.distinctOn {
		sorted := slices.ContainsFunc(q.order, func(by pgfunc.Sort) bool { return by.Node.Equal(key.Node) })
		if !sorted && !isFixed(key) && !key.Node.HasEffects() && pgfunc.CheckOrdered(key.Type) == nil {
			q.order = append(q.order, pgfunc.Sort{Expr: key})
		}
	}
}

// groupBy also groups by the referenced columns that a grouped primary key determines.
func (a orderTranslator) groupBy(st *pg.SelectStmt, q *query, s *scope) {
	if st.GroupDistinct {
		a.unsupported(-1, "GROUP BY DISTINCT")
	}
	s.clause = "GROUP BY"
	for _, n := range st.GroupClause {
		q.group = append(q.group, a.grouping(n, q, s)...)
	}
	for _, c := range s.used {
		if len(q.group) > 0 && c.of != nil && len(c.of.key) > 0 && !has(q.group, c.node) &&
			!slices.ContainsFunc(c.of.key, func(k *column) bool { return !has(q.group, k.node) }) {
			q.group, a.groupedKeys = append(q.group, c.value()), append(a.groupedKeys, c.of.relation)
		}
	}
}

func (a orderTranslator) grouping(n *pg.Node, q *query, s *scope) []typed {
	if row := n.GetRowExpr(); row.GetRowFormat() == pg.CoercionForm_COERCE_IMPLICIT_CAST {
		return slices.Concat(each(row.Args, func(n *pg.Node) []typed { return a.grouping(n, q, s) })...)
	}
	if set := n.GetGroupingSet(); set != nil {
		word := []string{"", "", "ROLLUP ", "CUBE ", "GROUPING SETS "}[set.Kind-pg.GroupingSetKind_GROUPING_SET_EMPTY]
		items := each(set.Content, func(n *pg.Node) *sqltree.Node {
			keys := a.grouping(n, q, s)
			if slices.ContainsFunc(keys, ignoresCase) {
				a.unsupported(location(n), "citext in a grouping set")
			}
			return tuple(each(keys, q.key))
		})
		return []typed{{Node: sqltree.GroupingSet.With(word, items...)}}
	}
	if table, name := qualified(n.GetColumnRef().GetFields()); table == "" {
		if c := a.pick(s.columns, name, location(n)); c != nil && (!c.hidden || slices.Contains(s.used, c)) {
			q = new(query) // an input column takes precedence, except for a system column that the query does not read
		}
	}
	return []typed{a.key(n, q, s, "GROUP BY")}
}
