package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// others translates the FROM of an UPDATE or the USING of a DELETE. With RETURNING, it numbers the rows
// of the first sorted item: PostgreSQL's nested loop returns the changed rows in that order, and job
// queues rely on it.
func (w writer) others(items, returning []*pg.Node) []*sqltree.Node {
	all := fromTranslator{w.analyzer}.fromClause(items, w.scope)
	i := slices.IndexFunc(items, func(n *pg.Node) bool { return isSortedItem(n, w.scope) })
	if i < 0 || len(returning) == 0 {
		return all
	}
	for _, src := range w.scope.sources {
		if src.alias == all[i].Arg(1) {
			columns := each(src.columns, func(c *column) *sqltree.Node { return c.node })
			number := sqltree.As.Of(rowNumber(), sqltree.Name.With(parse.ReturningOrder))
			all[i] = sqltree.As.Of(selectFrom(all[i], append(columns, number)...), src.alias)
		}
	}
	return all
}

// isSortedItem reports whether an item of FROM is a subquery or a WITH query for which sortsRows holds.
func isSortedItem(n *pg.Node, s *scope) bool {
	if r := n.GetRangeVar(); r != nil {
		c := s.findCTE(r)
		return c != nil && c.sorted
	}
	return !n.GetRangeSubselect().GetLateral() && sortsRows(n.GetRangeSubselect().GetSubquery().GetSelectStmt(), s)
}

// sortsRows reports whether a query, which may be nil, can return several rows in a stated order.
func sortsRows(st *pg.SelectStmt, s *scope) bool {
	if st == nil || st.LimitCount.GetAConst().GetIval().GetIval() == 1 {
		return false
	}
	keepsOrder := len(st.FromClause) == 1 && len(st.GroupClause)+len(st.DistinctClause) == 0
	return len(st.SortClause) > 0 || keepsOrder && isSortedItem(st.FromClause[0], s)
}

// rowNumber numbers the rows of a query in the order of its input.
func rowNumber() *sqltree.Node {
	return sqltree.Over.Of(sqltree.Fill("row_number$($)"), sqltree.Window.With(""))
}
