package pgsql

import (
	"cmp"
	"regexp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// PostgreSQL locks a row when the outer query reads it, but the engine runs a locking subquery to its end.
// The subquery therefore gets the limits and conditions of its reader.

var mayLock = regexp.MustCompile(`(?i)\bfor\b`)

// lockNarrower rewrites the tree of one statement.
type lockNarrower struct {
	caller
	statement *pg.Node
	// private has the WITH queries that the statement reads only once, by that reference.
	private map[*pg.RangeVar]*pg.CommonTableExpr
	depth   int // the number of queries that a limit has passed
}

// maxNarrowingDepth keeps the work linear for a long chain of WITH queries.
const maxNarrowingDepth = 16

// narrowLocking makes the locking subqueries of a statement stop where PostgreSQL stops reading them.
func (a queryTranslator) narrowLocking(statement *pg.Node) {
	if !mayLock.MatchString(a.text) || !contains[*pg.LockingClause](statement) {
		return
	}
	l := lockNarrower{caller: caller(a), statement: statement, private: privateQueries(statement)}
	visit(statement, l.pushConditions)
	visit(statement, func(st *pg.SelectStmt) {
		if l.isFixedCount(st, st.LimitCount) {
			l.limitSource(st, st.LimitCount)
		}
	})
	visit(statement, func(link *pg.SubLink) {
		if link.SubLinkType == pg.SubLinkType_EXISTS_SUBLINK {
			l.limit(link.Subselect.GetSelectStmt(), pg.MakeAConstIntNode(1, -1))
		}
	})
}

func privateQueries(statement *pg.Node) map[*pg.RangeVar]*pg.CommonTableExpr {
	definitions, references := map[string]int{}, map[string][]*pg.RangeVar{}
	visit(statement, func(c *pg.CommonTableExpr) { definitions[c.Ctename]++ })
	visit(statement, func(r *pg.RangeVar) {
		if r.Schemaname == "" {
			references[r.Relname] = append(references[r.Relname], r)
		}
	})
	private := map[*pg.RangeVar]*pg.CommonTableExpr{}
	visit(statement, func(w *pg.WithClause) {
		for _, n := range w.Ctes {
			c, inside := n.GetCommonTableExpr(), map[*pg.RangeVar]bool{}
			if w.Recursive || definitions[c.Ctename] > 1 {
				continue
			}
			visit(c, func(r *pg.RangeVar) { inside[r] = true }) // these name a table
			readers := slices.DeleteFunc(references[c.Ctename], func(r *pg.RangeVar) bool { return inside[r] })
			if len(readers) == 1 && readers[0].Location > c.Location {
				private[readers[0]] = c
			}
		}
	})
	return private
}

// isFixedCount reports whether the LIMIT or OFFSET of st has the same value in any of its subqueries.
func (l lockNarrower) isFixedCount(st *pg.SelectStmt, count *pg.Node) bool {
	hasOuterColumns := st != l.statement.GetSelectStmt() && contains[*pg.ColumnRef](count)
	return count != nil && !hasOuterColumns && !hasSubquery(count) && !contains[*pg.FuncCall](count)
}

// limit makes st lock no more rows than it needs to return count of them.
func (l lockNarrower) limit(st *pg.SelectStmt, count *pg.Node) {
	if len(st.GetLockingClause()) == 0 {
		l.limitSource(st, count)
		return
	}
	if count = proto.CloneOf(count); st.LimitCount != nil {
		count = least(st.LimitCount, count)
	}
	st.LimitCount, st.LimitOption = count, max(st.LimitOption, pg.LimitOption_LIMIT_OPTION_COUNT)
}

// limitSource passes a limit to the subquery from which st returns each row. st may be nil.
func (l lockNarrower) limitSource(st *pg.SelectStmt, count *pg.Node) {
	l.depth++
	if l.depth > maxNarrowingDepth || !readsOnDemand(st) || st.WhereClause != nil {
		return
	}
	if st.LimitOffset != nil {
		if !l.isFixedCount(st, st.LimitOffset) {
			return
		}
		offset := &pg.CoalesceExpr{Args: []*pg.Node{asBigint(st.LimitOffset), pg.MakeAConstIntNode(0, -1)}}
		count = infix("+", least(count, unlimited()), &pg.Node{Node: &pg.Node_CoalesceExpr{CoalesceExpr: offset}})
	}
	if sub := st.FromClause[0].GetRangeSubselect(); sub != nil {
		l.limit(sub.Subquery.GetSelectStmt(), count)
	} else {
		l.limit(l.private[st.FromClause[0].GetRangeVar()].GetCtequery().GetSelectStmt(), count)
	}
}

// readsOnDemand reports whether st, which may be nil, returns a row as soon as its only source has supplied it.
func readsOnDemand(st *pg.SelectStmt) bool {
	return len(st.GetFromClause()) == 1 && st.HavingClause == nil && len(st.SortClause)+len(st.GroupClause)+len(st.DistinctClause) == 0 &&
		!slices.ContainsFunc(st.TargetList, mayChangeRowCount)
}

// mayChangeRowCount reports whether an item of a select list may call an aggregate, a window function or
// a set-returning function.
func mayChangeRowCount(item *pg.Node) (found bool) {
	visit(item, func(f *pg.FuncCall) { found = found || !pgfunc.IsScalar(lastWord(f.Funcname)) })
	return found
}

// unlimited returns a count that no table reaches, and to which an offset can still be added.
func unlimited() *pg.Node { return pg.MakeAConstStrNode("1000000000000000000", -1) }

func least(a, b *pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_MinMaxExpr{MinMaxExpr: &pg.MinMaxExpr{Op: pg.MinMaxOp_IS_LEAST, Args: []*pg.Node{asBigint(a), asBigint(b)}}}}
}

func asBigint(n *pg.Node) *pg.Node {
	bigint := &pg.TypeName{Names: each([]string{"pg_catalog", "int8"}, pg.MakeStrNode)}
	return &pg.Node{Node: &pg.Node_TypeCast{TypeCast: &pg.TypeCast{Arg: n, TypeName: bigint}}}
}

// pushConditions moves the conditions of st into its locking subquery. As in PostgreSQL, they do not pass
// a limit. They enter a WITH query only if PostgreSQL would stop reading it, and so would not lock all its rows.
func (l lockNarrower) pushConditions(st *pg.SelectStmt) {
	if len(st.FromClause) != 1 || st.WhereClause == nil {
		return
	}
	sub := st.FromClause[0].GetRangeSubselect()
	r := st.FromClause[0].GetRangeVar()
	if c := l.private[r]; c != nil && len(c.Aliascolnames) == 0 && st == l.statement.GetSelectStmt() && st.LimitCount != nil && readsOnDemand(st) {
		sub = &pg.RangeSubselect{Subquery: c.Ctequery, Alias: cmp.Or(r.Alias, &pg.Alias{Aliasname: r.Relname})}
	}
	inner := sub.GetSubquery().GetSelectStmt()
	if len(inner.GetLockingClause()) == 0 || inner.LimitCount != nil || inner.LimitOffset != nil || len(sub.Alias.GetColnames()) > 0 {
		return
	}
	var kept []*pg.Node
	pushed := conjuncts(inner.WhereClause)
	// PostgreSQL filters a WITH query after it has locked the row. A condition with effects must also
	// not overtake the others.
	effects := r == nil && withinSubquery(st.WhereClause, sub) != nil
	for _, n := range conjuncts(st.WhereClause) {
		if moved := withinSubquery(n, sub); moved != nil && (effects || l.hasNoEffects(n)) {
			pushed = append(pushed, moved)
		} else {
			kept = append(kept, n)
		}
	}
	st.WhereClause, inner.WhereClause = conjunction(kept), conjunction(pushed)
}

// withinSubquery returns a condition on the columns of a subquery in terms of its tables, or nil.
func withinSubquery(condition *pg.Node, sub *pg.RangeSubselect) *pg.Node {
	moved, movable := proto.CloneOf(condition), !hasSubquery(condition)
	visit(moved, func(ref *pg.ColumnRef) {
		table, name := qualified(ref.Fields)
		alias := sub.Alias.GetAliasname()
		origin := originOf(name, sub.Subquery.GetSelectStmt())
		movable = movable && origin != nil && (table == alias || table == "" && name != alias) && len(ref.Fields) <= 2
		ref.Fields = origin
	})
	return when(movable, moved)
}

// hasNoEffects reports whether a condition may be evaluated for more rows than are locked.
func (l lockNarrower) hasNoEffects(condition *pg.Node) bool {
	none := true
	visit(condition, func(f *pg.FuncCall) { none = none && l.isPure(f) })
	return none
}

func (l lockNarrower) isPure(f *pg.FuncCall) bool {
	if all := l.candidates(f); all != nil {
		return !slices.ContainsFunc(all, func(r *routinedef.Routine) bool { return r.Set || r.Volatility == routinedef.Volatile })
	}
	return pgfunc.IsScalar(lastWord(f.Funcname)) || l.Functions(builtinName(f)) != nil
}

// originOf returns the name within st of one of its columns. It is nil unless that is a plain reference.
func originOf(name string, st *pg.SelectStmt) (origin []*pg.Node) {
	for _, n := range when(name != "" && systemColumns[name] == nil, st.TargetList) {
		t := n.GetResTarget()
		switch fields := t.Val.GetColumnRef().GetFields(); {
		case isStar(fields) && len(fields) == 1 && len(st.TargetList) == 1:
			return []*pg.Node{pg.MakeStrNode(name)}
		case isStar(fields):
			return nil
		case t.Name != name && (t.Name != "" || columnName(t.Val) != name):
		case origin != nil || fields == nil:
			return nil
		default:
			origin = fields
		}
	}
	return origin
}

// conjuncts returns the operands of AND in an optional condition.
func conjuncts(n *pg.Node) []*pg.Node {
	if b := n.GetBoolExpr(); b.GetBoolop() == pg.BoolExprType_AND_EXPR {
		return b.Args
	}
	return when(n != nil, []*pg.Node{n})
}

// conjunction is the inverse of conjuncts.
func conjunction(all []*pg.Node) *pg.Node {
	switch len(all) {
	case 0:
		return nil
	case 1:
		return all[0]
	}
	return pg.MakeBoolExprNode(pg.BoolExprType_AND_EXPR, all, -1)
}
