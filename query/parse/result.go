package parse

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
)

// Result says what a live query makes of the matching rows of its table: groups with aggregates,
// the first rows in some order, or the first groups in some order.
type Result struct {
	Grouped    bool            // has aggregates, GROUP BY or HAVING
	GroupBy    []expr.Node     // as written: an expression, an alias, or the number of an item
	Aggregates []AggregateCall // Items, Having and OrderBy refer to them by AggregateColumn
	Having     expr.Node       // nil: none
	OrderBy    []OrderItem     // empty: none, and then Limit and Offset are not given
	Limit      LimitValue
	Offset     LimitValue
}

// AggregateCall is Name([DISTINCT] Arg) [FILTER (WHERE Filter)].
type AggregateCall struct {
	Name     string    // lower case
	Arg      expr.Node // nil: *
	Distinct bool
	Filter   expr.Node // nil: all rows
}

// OrderItem is one expression of an ORDER BY. NULLs come last unless NullsFirst is set, whatever
// the direction.
type OrderItem struct {
	Expr       expr.Node // as written: an expression, an alias, or the number of an item
	Qualified  bool      // it was written table.column, so it is no alias
	Desc       bool
	NullsFirst bool
}

// AggregateColumn returns the name of the column that stands for the i-th aggregate in the
// expressions of a Result. No column of a table can have this name.
func AggregateColumn(i int) string { return AggregatePrefix + strconv.Itoa(i) }

// AggregatePrefix is what every AggregateColumn begins with.
const AggregatePrefix = "\x00aggregate "

// aggregateNames returns the aggregate functions that live queries support.
func aggregateNames() []string { return []string{"count", "sum", "avg", "min", "max"} }

// Result parses s as a live query that keeps a result up to date: SELECT items FROM one table
// [WHERE], with aggregates and GROUP BY, with ORDER BY and LIMIT, or with both. The error says what
// goes beyond that.
func (s Select) Result() (*SimpleSelect, error) {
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
	if err := pieces[0].checkLiveAggregates(); err != nil {
		return nil, err
	}
	t := translator{Piece: pieces[0]}
	out, err := t.result(q)
	var lack *expr.SelectOnly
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
	case len(q.GetFromClause()) != 1 || q.FromClause[0].GetRangeVar() == nil:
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

func (t *translator) result(q *pg.SelectStmt) (*SimpleSelect, error) {
	out := &SimpleSelect{Limit: -1, Result: &Result{}}
	r := out.Result
	var err error
	if out.Table, err = t.tableName(q.FromClause[0].GetRangeVar()); err != nil {
		return nil, err
	}
	if out.Where, err = t.optional(q.WhereClause); err != nil {
		return nil, err
	}
	if r.GroupBy, err = t.nodes(q.GroupClause); err != nil {
		return nil, err
	}
	t.aggregates = &r.Aggregates
	if out.Items, err = t.selectItems(q.TargetList); err != nil {
		return nil, err
	}
	for i := range out.Items {
		if out.Items[i].Alias == "" {
			out.Items[i].Alias = aggregateAlias(q.TargetList[i].GetResTarget().GetVal())
		}
	}
	if r.Having, err = t.optional(q.HavingClause); err != nil {
		return nil, err
	}
	if r.OrderBy, err = t.orderItems(q.SortClause); err != nil {
		return nil, err
	}
	r.Grouped = len(r.Aggregates) > 0 || len(r.GroupBy) > 0 || r.Having != nil
	if r.Limit, err = bound(q.LimitCount, "LIMIT"); err != nil {
		return nil, err
	}
	r.Offset, err = bound(q.LimitOffset, "OFFSET")
	return out, err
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

// aggregateCall adds a call of an aggregate function to t.aggregates and returns the column that
// stands for its value. Equal calls share one column.
func (t *translator) aggregateCall(f *pg.FuncCall, name string) (expr.Node, error) {
	if len(f.AggOrder) > 0 || f.AggWithinGroup || f.FuncVariadic {
		return nil, t.unsupported(f.Location, "%s with an order is not supported here", name)
	}
	calls := t.aggregates
	t.aggregates = nil // aggregates cannot be nested
	defer func() { t.aggregates = calls }()
	args, err := t.nodes(f.Args)
	if err != nil {
		return nil, err
	}
	call := AggregateCall{Name: name, Distinct: f.AggDistinct}
	switch {
	case len(args) == 1:
		call.Arg = args[0]
	case len(args) > 1, name != "count":
		return nil, problem.New(problem.TypeMismatch, "%s takes one argument", name).At(t.at(f.Location))
	}
	if call.Filter, err = t.optional(f.AggFilter); err != nil {
		return nil, err
	}
	for i, known := range *calls {
		if known.String() == call.String() {
			return expr.Column{Name: AggregateColumn(i)}, nil
		}
	}
	*calls = append(*calls, call)
	return expr.Column{Name: AggregateColumn(len(*calls) - 1)}, nil
}

// String returns the call as SQL.
func (c AggregateCall) String() string {
	arg := "*"
	if c.Arg != nil {
		arg = expr.SQL(c.Arg)
	}
	if c.Distinct {
		arg = "DISTINCT " + arg
	}
	if c.Filter != nil {
		return c.Name + "(" + arg + ") FILTER (WHERE " + expr.SQL(c.Filter) + ")"
	}
	return c.Name + "(" + arg + ")"
}

// aggregateAlias returns the name that a SELECT gives to an aggregate of a plain column or of *. It
// returns "" for any other expression.
func aggregateAlias(n *pg.Node) string {
	f := n.GetFuncCall()
	if f == nil || f.AggFilter != nil || len(f.Args) > 1 {
		return ""
	}
	path := names(f.Funcname)
	name := strings.ToLower(path[len(path)-1])
	switch {
	case !slices.Contains(aggregateNames(), name):
		return ""
	case len(f.Args) == 0:
		return name + "_star()"
	}
	column := f.Args[0].GetColumnRef()
	if column == nil {
		return ""
	}
	fields := names(column.Fields)
	if f.AggDistinct {
		return name + "(DISTINCT " + fields[len(fields)-1] + ")"
	}
	return name + "(" + fields[len(fields)-1] + ")"
}

// LiveTable returns the table that s reads. ok is false if s cannot be a live query.
func (s Select) LiveTable() (TableName, bool) {
	if s.Simple != nil {
		return s.Simple.Table, true
	}
	r, err := s.Result()
	if err != nil {
		return TableName{}, false
	}
	return r.Table, true
}
