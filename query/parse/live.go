package parse

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// aggregateNames returns the aggregate functions that live queries support.
func aggregateNames() []string { return []string{"count", "sum", "avg", "min", "max"} }

// ErrNotIncremental reports that a live query must be executed again whenever its rows change.
var ErrNotIncremental = problem.New(problem.Unsupported, "the live query cannot be maintained from the changes of one table")

// Live parses s as an incremental live query: SELECT items FROM one table [WHERE], optionally with
// aggregates and GROUP BY, and with ORDER BY and LIMIT. Anything else is ErrNotIncremental. The columns
// of the result have no qualifiers, and each item that has a name has it as its Alias.
func (s Select) Live() (*Relational, error) {
	pieces, err := Split(s.Text)
	if err != nil || len(pieces) != 1 {
		return nil, ErrNotIncremental
	}
	stmt, err := parsePG(&pieces[0])
	if err != nil || !hasLiveClauses(stmt.GetSelectStmt()) {
		return nil, ErrNotIncremental
	}
	q := stmt.GetSelectStmt()
	q.IntoClause = nil // ignored, as by the releases that may have stored this query
	t := translator{Piece: pieces[0]}
	r, err := t.oneTable(q)
	if err != nil || !r.hasLiveAggregates() {
		return nil, ErrNotIncremental
	}
	for i, item := range r.Items {
		r.Items[i].Alias = cmp.Or(item.Alias, r.liveName(item.Expr))
	}
	return r, nil
}

func hasLiveClauses(q *pg.SelectStmt) bool {
	if q.GetOp() != pg.SetOperation_SETOP_NONE || q.GetWithClause() != nil || !readsOneTable(q) || len(q.TargetList) == 0 ||
		len(q.DistinctClause)+len(q.WindowClause)+len(q.LockingClause) > 0 {
		return false
	}
	if len(q.SortClause) == 0 {
		return q.LimitCount == nil && q.LimitOffset == nil
	}
	return q.LimitCount != nil && q.LimitOption != pg.LimitOption_LIMIT_OPTION_WITH_TIES
}

func (r *Relational) hasLiveAggregates() bool {
	perRow := append([]expr.Node{r.Where}, r.GroupBy...)
	for _, term := range r.Terms {
		if !slices.Contains(aggregateNames(), term.Name) || len(term.Order) > 0 || len(term.Args) > 1 || len(term.Args) == 0 && term.Name != "count" {
			return false
		}
		perRow = append(append(perRow, term.Filter), term.Args...)
	}
	return len(r.Terms) == 0 || !slices.ContainsFunc(perRow, readsTerm)
}

func readsTerm(n expr.Node) (found bool) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		_, ok := TermOf(n)
		found = found || ok
		return n
	})
	return found
}

// liveName returns the name of a column, or of an aggregate of a column or of *. It returns "" for any
// other expression.
func (r *Relational) liveName(n expr.Node) string {
	i, ok := TermOf(n)
	if !ok {
		c, _ := n.(expr.Column)
		return c.Name
	}
	switch t := r.Terms[i]; {
	case t.Filter != nil, len(t.Args) > 0 && r.liveName(t.Args[0]) == "":
		return ""
	case len(t.Args) == 0:
		return t.Name + "_star()"
	case t.Distinct:
		return t.Name + "(DISTINCT " + r.liveName(t.Args[0]) + ")"
	default:
		return t.Name + "(" + r.liveName(t.Args[0]) + ")"
	}
}

// LiveTable returns the table that s reads. ok is false if s is not an incremental live query.
func (s Select) LiveTable() (TableName, bool) {
	r, err := s.Live()
	if err != nil {
		return TableName{}, false
	}
	return r.From.Table, true
}

// SubscribedQuery returns the only statement of a text, without a leading SUBSCRIBE TO.
func SubscribedQuery(sql string) (Piece, error) {
	if first := TokenAt(sql, 0); first.Is("subscribe") && TokenAt(sql, first.End).Is("to") {
		sql = sql[TokenAt(sql, first.End).End:]
	}
	pieces, err := Split(sql)
	if err == nil && len(pieces) != 1 {
		err = problem.New(problem.Unsupported, "a subscription is one SELECT, not %d statements", len(pieces))
	}
	if err != nil {
		return Piece{}, err
	}
	return pieces[0], nil
}

// CheckOneTable rejects most queries with a join or a subquery, much faster than Select.Live.
func CheckOneTable(sql string) error {
	var last Token
	selects, from := false, false
	for t := range Tokens(sql) {
		if selects && t.Is("select") && last.IsSymbol("(") || from && t.Is("join") && !last.IsSymbol(".") && !last.Is("as") {
			return ErrNotIncremental
		}
		selects, from, last = selects || t.Is("select"), from || t.Is("from"), t
	}
	return nil
}
