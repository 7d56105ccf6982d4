package pgsql

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// queryTranslator translates queries, with their WITH clauses and set operations.
type queryTranslator struct{ *analyzer }

// subquery translates a query within outer. Its literals of unknown type become text.
func (a *analyzer) subquery(n *pg.Node, outer *scope) *query {
	used, guarded := outer.watchAll(), branchGuard{a}.inputGuard(cmp.Or(outer, new(scope)).parent)
	q := stager{a}.locked(a.resolved(a.query(n.GetSelectStmt(), &scope{parent: outer})), outer)
	if guard := guarded(sqltree.True); !guard.Equal(sqltree.True) && mayFail(n) {
		q = a.restricted(branchGuard{a}.guardedRow(q, guard), guard)
	}
	if hasInterval(used()) {
		return a.restricted(q, perRow)
	}
	return q
}

func (a *analyzer) resolved(q *query) *query {
	return a.convert(q, func(_ int, x typed) typed { return a.known(x) }, true)
}

// query translates a query in a new scope.
func (a *analyzer) query(st *pg.SelectStmt, s *scope) *query {
	if st == nil || st.IntoClause != nil {
		a.unsupported(-1, "this statement in place of a query")
	}
	if st.Op != pg.SetOperation_SETOP_NONE {
		return queryTranslator{a}.setQuery(st, s, nil)
	}
	if q := (caller{a}).inlinedSet(st, s); q != nil {
		return q
	}
	s.tree = st
	q := &query{with: queryTranslator{a}.with(st.WithClause, s)}
	if len(st.ValuesLists) > 0 {
		s.from = queryTranslator{a}.values(st.ValuesLists, s)
		q.from, q.targets = []*sqltree.Node{s.node}, each(s.columns, columnTarget)
	} else {
		q.from = fromTranslator{a}.fromClause(st.FromClause, s)
		s.windows, s.used = st.WindowClause, nil
		hasSets := slices.ContainsFunc(st.GroupClause, func(n *pg.Node) bool { return n.GetGroupingSet() != nil })
		for _, src := range s.sources {
			src.nullable = src.nullable || hasSets
		}
		s.sets, s.branch.opaque = true, branchGuard{a}.groupsByExpression(st, s)
		defer func(outer bool) { a.env.Grouped = outer }(a.env.Grouped)
		a.env.Grouped = a.env.Grouped || s.branch.opaque || len(st.GroupClause) > 0 && len(heldTexts(s.values())) > 0
		q.targets = queryTranslator{a}.targets(st.TargetList, s)
		s.sets = false
		q.where = confiner{a}.withLockedRows(st, a.condition(st.WhereClause, s.within(s.from), "WHERE"))
		q.oneRow = (s.aggregates > 0 || len(q.from) == 0) && len(st.GroupClause) == 0 && !s.unnests
	}
	if st.HavingClause != nil {
		q.having = a.boolean(st.HavingClause, s, "HAVING")
	}
	q.order = orderTranslator{a}.orderBy(st.SortClause, q, s)
	orderTranslator{a}.distinct(st.DistinctClause, q, s)
	orderTranslator{a}.groupBy(st, q, s)
	orderTranslator{a}.foldGroups(q)
	q.tail = orderTranslator{a}.limit(st, s)
	orderTranslator{a}.sortByDistinctKeys(q)
	q.tail.locking = queryTranslator{a}.locking(st.LockingClause, s)
	whole := q
	q = layers{a}.split(q, s)
	if hasTies(st) {
		return orderTranslator{a}.withTies(st, q)
	}
	if s.unnests && len(q.order) > 0 && !q.distinct && len(st.LockingClause) == 0 {
		return orderTranslator{a}.sortedStably(q)
	}
	if q != whole {
		return q
	}
	return stager{a}.effectsLast(q, s)
}

func (a queryTranslator) targets(list []*pg.Node, s *scope) (out []target) {
	for _, n := range list {
		r := n.GetResTarget()
		if all, ok := a.expand(r.Val, s); ok {
			out = append(out, all...)
			continue
		}
		t := target{tree: r.Val, name: cmp.Or(r.Name, columnName(r.Val)), column: resolver(a).findColumn(r.Val.GetColumnRef(), s)}
		t.typed = a.expr(r.Val, s)
		out = append(out, t)
	}
	const most = 1664
	if len(out) > most {
		a.invalid(-1, "54011", "target lists can have at most %d entries", most)
	}
	return out
}

// expand returns the columns of an expression that ends with a star.
func (a *analyzer) expand(n *pg.Node, s *scope) ([]target, bool) {
	if ref := n.GetColumnRef(); isStar(ref.GetFields()) {
		if (embedder{a}).pathOf(ref, s) != nil {
			return a.fields(resolver{a}.columnRef(ref, s)), true
		}
		return each(a.bindings.noteStar(ref, resolver{a}.star(ref, s)), columnTarget), true
	}
	if in := n.GetAIndirection(); isStar(in.GetIndirection()) {
		return a.fields(exprTranslator{a}.indirection(in.Arg, in.Indirection[:len(in.Indirection)-1], s)), true
	}
	return nil, false
}

func (a queryTranslator) values(lists []*pg.Node, s *scope) from {
	s = s.within(from{})
	s.clause = "VALUES"
	rows := each(a.valueRows(lists, s), func(row []*pg.Node) []typed { return a.exprs(row, s) })
	q := new(query)
	for i := range rows[0] {
		for r, x := range a.unify("VALUES", -1, each(rows, func(row []typed) typed { return row[i] })...) {
			rows[r][i] = x
			numerics(a).link(rows[0][i], x.Node)
		}
		q.targets = append(q.targets, target{typed: rows[0][i], name: "column" + strconv.Itoa(i+1)})
	}
	values := sqltree.Values.Of(each(rows, func(row []typed) *sqltree.Node { return sqltree.Group.Of(pgfunc.Nodes(row)...) })...)
	f := a.derived(sqltree.Group.Of(sqltree.Query.Of(values)), "", q, nil)
	f.node = sqltree.Columns.Of(f.node, sqltree.Group.Of(q.labels()...))
	return f
}

func (a queryTranslator) valueRows(lists []*pg.Node, s *scope) [][]*pg.Node {
	return each(lists, func(n *pg.Node) []*pg.Node {
		items := exprTranslator(a).withoutStars(n.GetList().Items, s)
		n.GetList().Items = items
		if len(items) != len(lists[0].GetList().Items) {
			a.fail(location(items[0]), problem.SyntaxError, "VALUES lists must all be the same length")
		}
		return items
	})
}

// setQuery translates UNION, INTERSECT or EXCEPT. self is the recursive query that it defines, or nil.
func (a queryTranslator) setQuery(st *pg.SelectStmt, s *scope, self *cte) *query {
	q, op := &query{with: a.with(st.WithClause, s)}, strings.TrimPrefix(st.Op.String(), "SETOP_")
	left := a.query(st.Larg, &scope{parent: s})
	if self != nil {
		left = a.convert(left, func(_ int, x typed) typed { return pgfunc.Widened(x) }, false)
		self.query = a.resolved(left)
		for i := range self.query.targets {
			self.query.targets[i].column = nil
		}
	}
	right := a.query(st.Rarg, &scope{parent: s})
	if len(left.targets) != len(right.targets) {
		a.fail(-1, problem.SyntaxError, "each %s query must have the same number of columns", op)
	}
	for i, t := range left.targets {
		common := a.unify(op, -1, t.typed, right.targets[i].typed)[0].Type
		q.targets = append(q.targets, target{typed: typed{Node: sqltree.Opaque.With("#" + strconv.Itoa(i+1)), Type: common}, name: t.name})
		numerics(a).link(q.targets[i].typed, t.Node, right.targets[i].Node)
	}
	if self != nil && self.referenced {
		a.checkRecursion(self, q.targets)
	}
	folds := slices.ContainsFunc(valuesOf(q.targets), ignoresCase) && (!st.All || op != "UNION")
	if folds && (op != "UNION" || self != nil && self.referenced) {
		a.unsupported(-1, "citext in this "+op)
	}
	q.operation = &setOperation{operator: op + when(st.All || folds, " ALL"), left: left, right: right, chained: st.Larg.Op == st.Op}
	q.set = a.combined(q.operation, q.targets)
	if len(st.LockingClause) > 0 {
		a.unsupported(-1, "a locking clause with "+op)
	}
	q.order, q.tail = orderTranslator(a).orderBy(st.SortClause, q, s), orderTranslator(a).limit(st, s)
	if folds {
		return orderTranslator(a).foldUnion(st, q)
	}
	if hasTies(st) {
		return orderTranslator(a).withTies(st, q)
	}
	if slices.ContainsFunc(q.order, func(by pgfunc.Sort) bool { return pgfunc.Ordered(by.Expr).Node != by.Node }) {
		return orderTranslator(a).sortedOutside(q)
	}
	return q
}

func (a queryTranslator) locking(clauses []*pg.Node, s *scope) *sqltree.Node {
	all := each(clauses, func(n *pg.Node) string {
		c := n.GetLockingClause()
		tables := each(c.LockedRels, func(n *pg.Node) *sqltree.Node {
			r := n.GetRangeVar()
			i := slices.IndexFunc(s.sources, func(src *source) bool { return src.name == r.Relname })
			if i < 0 {
				a.fail(r.Location, problem.UnknownTable, "relation %q in the locking clause not found in FROM clause", r.Relname)
			}
			return s.sources[i].alias
		})
		return "FOR " + []string{"KEY SHARE", "SHARE", "NO KEY UPDATE", "UPDATE"}[c.Strength-pg.LockClauseStrength_LCS_FORKEYSHARE] +
			clause("OF", tables...) + []string{"", " SKIP LOCKED", " NOWAIT"}[c.WaitPolicy-pg.LockWaitPolicy_LockWaitBlock]
	})
	return when(len(all) > 0, sqltree.Locking.With(strings.Join(all, " ")))
}
