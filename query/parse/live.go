package parse

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// aggregateNames returns the aggregate functions that live queries support.
func aggregateNames() []string { return []string{"count", "sum", "avg", "min", "max"} }

// Live parses s as a live query: SELECT items FROM one table [WHERE], optionally with aggregates and
// GROUP BY, and with ORDER BY and LIMIT. The error says what goes beyond that. The columns of the result
// have no qualifiers, and each item that has a name has it as its Alias.
func (s Select) Live() (*Relational, error) {
	pieces, err := Split(s.Text)
	if err != nil || len(pieces) != 1 {
		return nil, beyondResult("it uses syntax beyond PostgreSQL's")
	}
	stmt, err := parsePG(&pieces[0])
	if err != nil {
		if clause := pieces[0].tokens.clauseOfDuckDB(); clause != "" {
			return nil, beyondResult("it has " + clause)
		}
		if err = explainSyntax(s.Text, err); problem.Is(err, problem.SyntaxError) && problem.As(err).Hint == "" {
			err = problem.As(err).WithHint("%s", resultHint)
		}
		return nil, err
	}
	q := stmt.GetSelectStmt()
	if why := moreThanResult(q); why != "" {
		return nil, beyondResult(why)
	}
	q.IntoClause = nil // ignored, as by the releases that may have stored this query
	if err := pieces[0].checkLiveAggregates(); err != nil {
		return nil, err
	}
	t := translator{Piece: pieces[0]}
	out, err := t.live(q)
	var lack *funckind.SelectOnly
	if p := problem.As(err); p != nil && !errors.As(err, &lack) {
		return nil, beyondResult(p.Message)
	}
	return out, err
}

func beyondResult(why string) error {
	return problem.New(problem.Unsupported, "this query cannot be live: %s", why).
		WithHint("%s", resultHint)
}

const resultHint = "a live query is SELECT ... FROM one table [WHERE ...], with GROUP BY and aggregates or ORDER BY and LIMIT if you like"

// moreThanResult names the first clause of q that such a live query cannot have, or returns "".
func moreThanResult(q *pg.SelectStmt) string {
	switch {
	case q.GetOp() != pg.SetOperation_SETOP_NONE:
		return "it has UNION, INTERSECT or EXCEPT"
	case q.GetWithClause() != nil:
		return "it has WITH"
	case !readsOneTable(q):
		return "it does not read from exactly one table"
	case len(q.DistinctClause) > 0:
		return "it has DISTINCT; GROUP BY gives the same rows"
	case len(q.WindowClause) > 0:
		return "it has WINDOW"
	case len(q.LockingClause) > 0:
		return "it locks rows"
	case q.LimitOption == pg.LimitOption_LIMIT_OPTION_WITH_TIES:
		return "it has WITH TIES"
	case len(q.SortClause) > 0 && q.LimitCount == nil:
		return "it has ORDER BY without LIMIT: sort the rows that you hold, or say how many of the first you want"
	case len(q.SortClause) == 0 && (q.LimitCount != nil || q.LimitOffset != nil):
		return "it has LIMIT without ORDER BY, which does not say which rows; last_rows=n limits the initial rows to the newest n"
	case len(q.TargetList) == 0:
		return "it selects nothing"
	}
	return ""
}

func (t *translator) live(q *pg.SelectStmt) (*Relational, error) {
	r, err := t.oneTable(q)
	if err != nil {
		return nil, err
	}
	perRow := append([]expr.Node{r.Where}, r.GroupBy...)
	for _, term := range r.Terms {
		switch {
		case !slices.Contains(aggregateNames(), term.Name):
			return nil, lacks("the aggregate " + term.Name)
		case len(term.Order) > 0:
			return nil, lacks(term.Name + " with ORDER BY")
		case len(term.Args) > 1, len(term.Args) == 0 && term.Name != "count":
			return nil, problem.New(problem.TypeMismatch, "%s takes one argument", term.Name)
		}
		perRow = append(append(perRow, term.Filter), term.Args...)
	}
	if len(r.Terms) > 0 && slices.ContainsFunc(perRow, readsTerm) {
		return nil, problem.New(problem.Unsupported, "aggregate and window functions are not supported here")
	}
	for i, item := range r.Items {
		r.Items[i].Alias = cmp.Or(item.Alias, r.liveName(item.Expr))
	}
	return r, nil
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

// LiveTable returns the table that s reads. ok is false if s cannot be a live query.
func (s Select) LiveTable() (TableName, bool) {
	r, err := s.Live()
	if err != nil {
		return TableName{}, false
	}
	return r.From.Table, true
}

// clauseOfDuckDB names a clause of a query that a SELECT may have but PostgreSQL's grammar lacks.
// It returns "" if it finds none. It only looks at words, so it is for queries that the grammar has
// refused.
func (ts tokens) clauseOfDuckDB() string {
	if ts.peek().Is("from") {
		return "FROM before SELECT"
	}
	clauses := []string{
		"qualify", "group by all", "order by all", "* exclude", "* replace", "* rename", "using sample", "as of",
		"asof join", "semi join", "anti join", "positional join", "pivot", "unpivot",
	}
	for at := range ts {
		for _, clause := range clauses {
			if (mistake{tokens: ts, at: at}).is("^ " + clause) {
				return strings.ToUpper(clause)
			}
		}
	}
	return ""
}

// checkLiveAggregates returns an error if a query calls a window function, or an aggregate that
// live queries do not have.
func (p Piece) checkLiveAggregates() error {
	for at, t := range p.tokens {
		m := mistake{tokens: p.tokens, at: at}
		if m.is(") ^ over (") {
			return beyondResult("it has a window function")
		}
		if t.Kind != TokenWord || !m.token(1).IsSymbol("(") || m.token(-1).Is("fetch") {
			continue
		}
		if name := t.Name(); builtin.FunctionKindOf(name) == funckind.Aggregate && !slices.Contains(aggregateNames(), name) {
			lack := &funckind.SelectOnly{What: "function " + name, Name: name, Kind: funckind.Aggregate}
			refused := problem.New(problem.Unsupported, "%s", lack.Error()).At(CharPosition(p.text, t.Start))
			return expr.InLiveQuery.Explain(refused.Because(lack))
		}
	}
	return nil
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
			return beyondResult("it does not read from exactly one table")
		}
		selects, from, last = selects || t.Is("select"), from || t.Is("from"), t
	}
	return nil
}
