package parse

import (
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
)

// parseSelect keeps a query's text and, if PostgreSQL's grammar understands it, its structure. It
// never fails: only DuckDB's parser decides whether a query is valid.
func parseSelect(p Piece) Select {
	out := Select{Text: p.text}
	stmt, err := parsePG(&p)
	if err != nil {
		out.WhyNot = "it uses syntax beyond PostgreSQL's"
		return out
	}
	s := stmt.GetSelectStmt()
	if s == nil || !plainSelect(s) || len(s.TargetList) == 0 {
		out.WhyNot = "it is more than SELECT ... FROM one table WHERE ..."
		return out
	}
	t := translator{Piece: p}
	if out.OneTable, err = t.oneTable(s); err != nil {
		out.OneTable = nil
		out.WhyNot = err.Error()
		if p := problem.As(err); p != nil {
			out.WhyNot = p.Message
		}
		return out
	}
	out.Simple, out.WhyNot = out.OneTable.simple()
	if respelled(p.tokens, out.OneTable.Items) {
		out.OneTable = nil
	}
	return out
}

// plainSelect reports whether s has no clause but the select list, FROM, WHERE, ORDER BY, LIMIT and
// OFFSET.
func plainSelect(s *pg.SelectStmt) bool {
	return len(s.DistinctClause) == 0 && s.IntoClause == nil && len(s.GroupClause) == 0 && s.HavingClause == nil &&
		len(s.WindowClause) == 0 && len(s.ValuesLists) == 0 && len(s.LockingClause) == 0 &&
		s.WithClause == nil && s.Op == pg.SetOperation_SETOP_NONE && s.LimitOption != pg.LimitOption_LIMIT_OPTION_WITH_TIES
}

func (t *translator) oneTable(s *pg.SelectStmt) (*OneTable, error) {
	if len(s.FromClause) != 1 || s.FromClause[0].GetRangeVar() == nil {
		return nil, problem.New(problem.Unsupported, "it does not read from exactly one table")
	}
	out := &OneTable{Ordered: len(s.SortClause) > 0}
	var err error
	if out.Table, err = t.tableName(s.FromClause[0].GetRangeVar()); err != nil {
		return nil, err
	}
	if alias, ok := countOfRows(s.TargetList); ok {
		out.Count, out.Items = true, []SelectItem{{Alias: alias}}
	} else if out.Items, err = t.selectItems(s.TargetList); err != nil {
		return nil, err
	}
	if out.Where, err = t.optional(s.WhereClause); err != nil {
		return nil, err
	}
	out.aggregate = t.aggregate
	if out.Limit, err = bound(s.LimitCount, "LIMIT"); err != nil {
		return nil, err
	}
	out.Offset, err = bound(s.LimitOffset, "OFFSET")
	return out, err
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
	if len(aliases) == 0 {
		return false
	}
	for _, t := range query {
		if t.Kind == TokenWord && t.Text != t.Name() && aliases[t.Name()] {
			return true
		}
	}
	return false
}

// countOfRows recognizes a select list that is count(*) alone.
func countOfRows(targets []*pg.Node) (alias string, ok bool) {
	if len(targets) != 1 {
		return "", false
	}
	r := targets[0].GetResTarget()
	f := r.GetVal().GetFuncCall()
	if f == nil || !f.AggStar || f.AggFilter != nil || f.Over != nil || len(f.Funcname) != 1 || names(f.Funcname)[0] != "count" {
		return "", false
	}
	return r.GetName(), true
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

// simple returns the query as a SimpleSelect, or the reason why it is more than that.
func (o *OneTable) simple() (s *SimpleSelect, whyNot string) {
	switch {
	case o.Count, o.aggregate:
		return nil, "aggregate and window functions are not supported here"
	case o.Offset.Given:
		return nil, "it is more than SELECT ... FROM one table WHERE ..."
	case o.Limit.Param > 0:
		return nil, "its LIMIT is not a number"
	}
	s = &SimpleSelect{Items: o.Items, Table: o.Table, Where: o.Where, Limit: -1, OrderBy: o.Ordered}
	if o.Limit.Given {
		s.Limit = o.Limit.N
	}
	return s, ""
}
