package parse

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// parseSelect keeps a query's text. Only DuckDB's parser decides whether a query is valid.
func parseSelect(p Piece) Select { return Select{Text: p.text} }

// PlainQuery parses SELECT items FROM one table [WHERE] [ORDER BY] [LIMIT] [OFFSET], and omits its order
// and the qualifiers of its columns. It returns nil for other queries, and if DuckDB may show an alias
// differently.
func PlainQuery(sql string) *Relational {
	pieces, err := Split(sql)
	if err != nil || len(pieces) != 1 {
		return nil
	}
	stmt, err := parsePG(&pieces[0])
	s := stmt.GetSelectStmt()
	if err != nil || s == nil || !plainSelect(s) || len(s.TargetList) == 0 || !readsOneTable(s) {
		return nil
	}
	s.SortClause = nil
	t := translator{Piece: pieces[0]}
	r, err := t.oneTable(s)
	if err != nil || respelled(t.tokens, t.aliases) {
		return nil
	}
	return r
}

func readsOneTable(s *pg.SelectStmt) bool {
	return len(s.GetFromClause()) == 1 && s.FromClause[0].GetRangeVar() != nil
}

// plainSelect reports whether s has no clause but the select list, FROM, WHERE, ORDER BY, LIMIT and
// OFFSET.
func plainSelect(s *pg.SelectStmt) bool {
	return len(s.DistinctClause) == 0 && s.IntoClause == nil && len(s.GroupClause) == 0 && s.HavingClause == nil &&
		len(s.WindowClause) == 0 && len(s.ValuesLists) == 0 && len(s.LockingClause) == 0 &&
		s.WithClause == nil && s.Op == pg.SetOperation_SETOP_NONE && s.LimitOption != pg.LimitOption_LIMIT_OPTION_WITH_TIES
}

// oneTable translates a query for which readsOneTable holds. It checks and removes the qualifiers of
// columns, and rejects subqueries and window functions.
func (t *translator) oneTable(s *pg.SelectStmt) (*Relational, error) {
	table, err := t.tableName(s.FromClause[0].GetRangeVar())
	if err != nil {
		return nil, err
	}
	s.FromClause, t.single = nil, true
	r, err := t.relationalQuery(s)
	switch {
	case err != nil:
		return nil, err
	case slices.ContainsFunc(r.Terms, func(t Term) bool { return t.Kind == WindowTerm }):
		return nil, lacks("a window function")
	case r.Shortened, slices.ContainsFunc(r.Items, func(it SelectItem) bool { return it.Star && it.Alias != "" && it.Alias != t.tables[0] }):
		return nil, lacks("the * of another table")
	}
	r.From = &Relation{Table: table, Alias: t.tables[0]}
	return r, nil
}

// respelled reports whether DuckDB may show an alias differently from items: PostgreSQL's grammar
// folds names to lower case and cuts long ones, while DuckDB shows them as they are written.
func respelled(query tokens, items []SelectItem) bool {
	aliases := map[string]bool{}
	for _, item := range items {
		if item.Alias != "" {
			aliases[item.Alias] = true
		}
		if len(item.Alias) >= maxIdentifier {
			return true
		}
	}
	return len(aliases) > 0 && slices.ContainsFunc(query, func(t Token) bool {
		return t.Kind == TokenWord && t.Text != t.Name() && aliases[t.Name()]
	})
}

// OrderItem is one expression of an ORDER BY. NULLs come last unless NullsFirst is set, whatever
// the direction.
type OrderItem struct {
	Expr       expr.Node // as written: an expression, an alias, or the number of an item
	Qualified  bool      // it was written table.column, so it is no alias
	Desc       bool
	NullsFirst bool
}

func (t *translator) orderItems(clause []*pg.Node) ([]OrderItem, error) {
	var items []OrderItem
	for _, n := range clause {
		by := n.GetSortBy()
		if len(by.UseOp) > 0 {
			return nil, problem.New(problem.Unsupported, "it has ORDER BY ... USING")
		}
		x, err := t.node(by.Node)
		if err != nil {
			return nil, err
		}
		items = append(items, OrderItem{
			Expr: x, Qualified: len(by.Node.GetColumnRef().GetFields()) > 1,
			Desc: by.SortbyDir == pg.SortByDir_SORTBY_DESC, NullsFirst: by.SortbyNulls == pg.SortByNulls_SORTBY_NULLS_FIRST,
		})
	}
	return items, nil
}

// bound translates the number of a LIMIT or OFFSET clause.
func bound(n *pg.Node, clause string) (LimitValue, error) {
	if n == nil {
		return LimitValue{}, nil
	}
	if p := n.GetParamRef(); p != nil {
		return LimitValue{Given: true, Param: int(p.Number)}, nil
	}
	c := n.GetAConst()
	if c == nil || c.GetIval() == nil {
		return LimitValue{}, problem.New(problem.Unsupported, "its %s is not a number", clause)
	}
	return LimitValue{Given: true, N: int64(c.GetIval().GetIval())}, nil
}
