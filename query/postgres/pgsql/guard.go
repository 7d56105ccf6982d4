package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// branchGuard keeps DuckDB from evaluating the subqueries of a branch that is not taken.
type branchGuard struct{ *analyzer }

// branch tells when CASE and COALESCE skip the expression that is being translated. DuckDB evaluates
// subqueries regardless, so they repeat these conditions.
type branch struct {
	conditional bool
	skips       *skip
	count       int  // of skips
	opaque      bool // further conditions cannot be repeated in a subquery
}

// skip is a condition that is evaluated only if the previous ones are not true.
type skip struct {
	condition *sqltree.Node
	previous  *skip
}

// unless returns the branch that is also skipped if a condition is true. movable tells that the
// condition has the same meaning in a subquery.
func (b branch) unless(condition *sqltree.Node, movable bool) branch {
	b.conditional = true
	// Repeating a condition that has a guard of its own would double the text with each branch.
	b.opaque = b.opaque || !movable || b.count == maxSkips || condition.Contains(guardEnd.Equal)
	if !b.opaque {
		b.skips, b.count = &skip{condition, b.skips}, b.count+1
	}
	return b
}

// maxSkips keeps the translation of a long CASE linear in size.
const maxSkips = 64

var guardEnd = sqltree.Else.Of(sqltree.Prefix.With("NOT", sqltree.False))

// guard returns a condition that is true whenever the branch is taken, or nil.
func (b branch) guard() *sqltree.Node {
	var tests []*sqltree.Node
	for s := b.skips; s != nil; s = s.previous {
		tests = append(tests, sqltree.When.Of(s.condition, sqltree.False))
		if pgfunc.IsVolatile(truth(s.condition)) || s.condition.HasEffects() || s.condition.Calls("pg_clock_timestamp", "GROUPING") {
			tests = nil
		}
	}
	slices.Reverse(tests)
	return sqltree.Group.Of(sqltree.Case.Of(append(tests, when(len(tests) > 0, guardEnd))...))
}

// enterCall leaves the branch for the arguments of an aggregate or window function, which come from
// other rows. It returns a function that restores the branch.
func (s *scope) enterCall(f *pg.FuncCall) func() {
	outer := s.branch
	if f.Over != nil {
		s.windowCalls++
		s.branch = branch{opaque: outer.opaque}
	} else if pgfunc.IsAggregate(lastWord(f.Funcname)) {
		s.aggregates++
		s.branch = branch{}
	}
	return func() { s.branch = outer }
}

// groupsByExpression reports whether a query has a grouping key that its subqueries cannot refer to.
func (a branchGuard) groupsByExpression(st *pg.SelectStmt, s *scope) bool {
	return slices.ContainsFunc(st.GroupClause, func(n *pg.Node) bool {
		if i := int(n.GetAConst().GetIval().GetIval()); i > 0 && i <= len(st.TargetList) {
			n = st.TargetList[i-1].GetResTarget().Val
		}
		table, name := qualified(n.GetColumnRef().GetFields())
		return table == "" && a.pick(s.columns, name, location(n)) == nil
	})
}

// watch returns a function that lists the columns of s that were referenced in the meantime.
func (s *scope) watch() func() []*column {
	before := len(s.used)
	return func() []*column { return s.used[before:] }
}

// watchAll is watch for s, which may be nil, and its outer scopes.
func (s *scope) watchAll() func() []*column {
	if s == nil {
		return func() []*column { return nil }
	}
	own, outer := s.watch(), s.parent.watchAll()
	return func() []*column { return slices.Concat(own(), outer()) }
}

// perRow is a true condition. Without it, DuckDB evaluates a subquery once for outer values that are
// equal, as 1 month and 30 days are.
var perRow = sqltree.Call.With("pg_per_row")

func hasInterval(columns []*column) bool {
	return slices.ContainsFunc(columns, func(c *column) bool { return containsInterval(c.Column) })
}

func containsInterval(c pgvalue.Column) bool {
	for c.Type.IsArray() {
		c.Type = c.Type.Element()
	}
	return c.Type.OID == pgvalue.Interval || slices.ContainsFunc(c.Type.Fields, containsInterval)
}

func hasSubquery(n *pg.Node) (found bool) {
	visit(n, func(*pg.SubLink) { found = true })
	return found
}

// mayFail reports whether a tree does more than compare, count and sum.
func mayFail(n *pg.Node) (found bool) {
	visit(n, func(n *pg.Node) {
		e, c, f := n.GetAExpr(), n.GetTypeCast(), n.GetFuncCall()
		found = found || e.GetKind() == pg.A_Expr_Kind_AEXPR_OP && !isComparison(lastWord(e.Name)) ||
			c != nil && c.Arg.GetAConst() == nil && c.Arg.GetParamRef() == nil ||
			f != nil && !slices.Contains([]string{"count", "sum", "avg", "min", "max"}, lastWord(f.Funcname)) ||
			n.GetSubLink().GetSubLinkType() == pg.SubLinkType_EXPR_SUBLINK
	})
	return found
}

func onlyIf(condition, node *sqltree.Node) *sqltree.Node {
	return sqltree.Fill("(CASE WHEN $1 THEN $2 END)", condition, node)
}

// restricted adds a condition to the WHERE clause of q.
func (a *analyzer) restricted(q *query, condition *sqltree.Node) *query {
	if q.set != nil {
		q = a.wrap(q)
	}
	q.where = sqltree.Chain("AND", condition, sqltree.Group.Of(q.where))
	return q
}

// inBranch reports whether a subquery can be skipped. That of a policy must keep its form.
func (a branchGuard) inBranch(s *scope) bool { return s.branch.conditional && (a.stores || !a.defines) }

// guardedSubquery translates a subquery so that it computes nothing for the rows that skip its branch.
func (a branchGuard) guardedSubquery(link *pg.SubLink, s *scope) *query {
	used := s.watch()
	q := a.subquery(link.Subselect, s)
	correlated := len(used()) > 0
	// Materialized views support these subqueries only in their plain forms.
	plain := a.stores && (!correlated || link.SubLinkType == pg.SubLinkType_EXISTS_SUBLINK)
	if !a.inBranch(s) || plain || !mayFail(link.Subselect) {
		return q
	}
	guard := s.branch.guard()
	if guard == nil {
		return q
	}
	q = a.guardedRow(q, guard)
	if correlated || len(s.sources) == 0 { // otherwise it would be repeated for each row
		q = a.restricted(q, guard)
	}
	if (q.oneRow || correlated) && hasInterval(s.used) { // the guard may have one
		q = a.restricted(q, perRow)
	}
	return q
}

// guardedOperands translates the left side of IN, ANY or ALL, which DuckDB evaluates with the subquery.
func (a branchGuard) guardedOperands(n *pg.Node, s *scope) []typed {
	guard := s.branch.guard()
	return each(operatorTranslator(a).operands(n, s), func(x typed) typed {
		if guard == nil || !a.inBranch(s) || isFixed(x) || !mayFail(n) {
			return x
		}
		return typed{Node: onlyIf(guard, x.Node), Type: x.Type}
	})
}

// guardedRow guards the columns of a query that has a row even if WHERE is false.
func (a branchGuard) guardedRow(q *query, guard *sqltree.Node) *query {
	if !q.oneRow {
		return q
	}
	return a.convert(q, func(_ int, x typed) typed { return typed{Node: onlyIf(guard, x.Node), Type: x.Type} }, true)
}

// inputGuard is for the functions and queries within a subquery, which DuckDB computes before its WHERE.
// The result makes an expression NULL where an outer query that was referenced meanwhile skips the branch.
func (a branchGuard) inputGuard(outer *scope) func(*sqltree.Node) *sqltree.Node {
	if outer == nil {
		return func(node *sqltree.Node) *sqltree.Node { return node }
	}
	used, next := outer.watch(), a.inputGuard(outer.parent)
	return func(node *sqltree.Node) *sqltree.Node {
		if guard := outer.branch.guard(); guard != nil && a.inBranch(outer) && len(used()) > 0 {
			node = onlyIf(guard, node)
		}
		return next(node)
	}
}

// scalar spells a subquery that stands for a value. In a branch, the number of its rows is checked
// only where the value is needed.
func (a branchGuard) scalar(q *query, s *scope) *sqltree.Node {
	if !a.inBranch(s) || q.oneRow || q.tail.limit.Equal(sqltree.Int(1)) {
		return q.nested()
	}
	f := a.derived(q.nested(), "", q, nil)
	count, first := sqltree.Field.With("n", sqltree.Fill("count$(*$)")), sqltree.Field.With("v", sqltree.Fill("any_value$($1$)", f.columns[0].node))
	counted := selectFrom(f.node, sqltree.Fill("ARRAY[struct_pack($*)]", count, first))
	value := sqltree.Fill("(CASE WHEN pg_single_row(struct_extract($1, 'n')) THEN struct_extract($1, 'v') END)", pgfunc.LambdaItem)
	return sqltree.Fill("list_extract($1, 1)", pgfunc.Transform(counted, value))
}

// quantifiedArray translates the array of ANY or ALL, which DuckDB turns into a subquery.
func (a branchGuard) quantifiedArray(n *pg.Node, s *scope) typed {
	used := s.watchAll()
	x := a.expr(n, s)
	columns := used()
	if len(columns) == 0 || a.defines && !a.stores || !mayFail(n) {
		return x
	}
	if guard := s.branch.guard(); guard != nil {
		x.Node, columns = onlyIf(guard, x.Node), append(columns, s.used...)
	}
	if hasInterval(columns) {
		x.Node = onlyIf(perRow, x.Node)
	}
	return x
}
