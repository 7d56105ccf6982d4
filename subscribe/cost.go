package subscribe

import "kalamlog.dev/kalam/internal/expr"

// The expressions of a live query run for every change, so their budget is smaller than that of a
// statement. It applies to compiling the query, and then to each row.
var liveAllowance = expr.Allowance{Steps: 1 << 23, MaxSteps: 1 << 30, Bytes: 4 << 20}

// expense is what compiling a live query has found out about its cost.
type queryCost struct {
	compiling *expr.Budget // shared by all its expressions
	costly    bool         // it can take more than a few passes over a row
	spare     int          // expressions that it may still have without being costly
}

// newQueryCost returns the expense of a query over a table with a number of columns.
func newQueryCost(columns int) *queryCost {
	return &queryCost{compiling: expr.NewBudget(liveAllowance), spare: columns + 16}
}

func (e *queryCost) add(p *expr.Program) {
	e.spare--
	e.costly = e.costly || p.Costly() || e.spare < 0
}

// bounded returns row in a form that makes all expressions of q share one budget.
func (q *liveQuery) bounded(row expr.Row) expr.Row {
	if !q.cost.costly {
		return row
	}
	if _, ok := row.(*expr.Budget); ok {
		return row
	}
	return expr.NewBudget(liveAllowance).Over(row)
}

// charge makes the budget of row, if it has one, pay for n bytes of an event.
func charge(row expr.Row, n int) error {
	b, _ := row.(*expr.Budget)
	return b.Spend(expr.Cost{Steps: int64(n), Bytes: int64(n)})
}

// The feed evaluates the queries of all users one after the other. For each row of a change it
// spends a little on every query, and a bounded amount beyond that on all of them together.
const (
	feedSteps        = 2048
	feedStepsPerByte = 16
	feedExtraSteps   = 1 << 20 // about a millisecond
	feedExtraShare   = 8       // divides feedExtraSteps to give the most for one query
)

// feedBudget bounds what a feed spends on one change.
type feedBudget struct {
	extra         int64 // steps left of feedExtraSteps
	before, after expr.Budget
	rows          rowChange
}

// emit is q.emit within the feed's budget. If it fails, b is as it was. The subscribers then read
// the change from the log, where the query has its whole budget and delays nobody else.
func (f *feed) emit(q *liveQuery, b *batch, c *rowChange) error {
	if !q.cost.costly {
		return q.emit(b, c, f.changeCursor)
	}
	m := &f.budget
	own := feedSteps + feedStepsPerByte*int64(max(len(c.Old), len(c.New)))
	allowance := liveAllowance
	allowance.MaxSteps = min(own+min(m.extra, feedExtraSteps/feedExtraShare), allowance.MaxSteps)
	m.rows = rowChange{Change: c.Change, before: within(&m.before, allowance, c.before), after: within(&m.after, allowance, c.after)}
	err := q.emit(b, &m.rows, f.changeCursor)
	for _, side := range [...]*expr.Budget{&m.before, &m.after} {
		m.extra = max(m.extra-max(min(side.Spent().Steps, allowance.MaxSteps)-own, 0), 0)
	}
	return err
}

// within resets b and returns row, which may be nil, in a form that charges it.
func within(b *expr.Budget, a expr.Allowance, row expr.Row) expr.Row {
	b.Reset(a)
	if row == nil {
		return nil
	}
	return b.Over(row)
}

// isOverBudget reports whether row has a budget that is exceeded.
func isOverBudget(row expr.Row) bool {
	b, _ := row.(*expr.Budget)
	return b.Exceeded()
}
