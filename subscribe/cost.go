package subscribe

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// The expressions of a live query run for every change, so their budget is smaller than that of a
// statement. It applies to the compilation of the query, and then to each row.
var liveAllowance = meter.Allowance{Steps: 1 << 23, MaxSteps: 1 << 30, Bytes: 4 << 20}

// queryCost is the cost of a live query, as determined during compilation.
type queryCost struct {
	costly bool // evaluation can take more than a few passes over a row
	spare  int  // number of further expressions before the query is costly
}

// newQueryCost returns the initial cost of a query on a table with the given number of columns.
func newQueryCost(columns int) *queryCost {
	return &queryCost{spare: columns + 16}
}

// add counts an expression. p is nil for a plain column.
func (e *queryCost) add(p *expr.Program) {
	e.spare--
	e.costly = e.costly || p != nil && p.Costly() || e.spare < 0
}

// bounded wraps row so that all expressions of q share one budget.
func (q *liveQuery) bounded(row datum.Row) datum.Row {
	if !q.cost.costly {
		return row
	}
	if _, ok := row.(*meter.Budget); ok {
		return row
	}
	return meter.NewBudget(liveAllowance).Over(row)
}

// charge deducts n bytes of an event from the budget of row, if it has one.
func charge(row datum.Row, n int) error {
	b, _ := row.(*meter.Budget)
	return b.Spend(datum.Cost{Steps: int64(n), Bytes: int64(n)})
}

// The feed evaluates the queries of all users sequentially. For each row of a change, every query
// has a small budget of its own, and all queries share a bounded extra budget.
const (
	feedSteps        = 2048
	feedStepsPerByte = 16
	feedExtraSteps   = 1 << 20 // about a millisecond
	feedExtraShare   = 8       // one query may use at most feedExtraSteps / feedExtraShare
)

// feedBudget limits the work that a feed spends on one change.
type feedBudget struct {
	extra         int64 // remainder of feedExtraSteps
	before, after meter.Budget
	rows          rowChange
}

// emit calls q.emit within the feed's budget. If it fails, b is unchanged. The subscribers then
// read the change from the log, where the query has its full budget and delays no other query.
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
	for _, side := range [...]*meter.Budget{&m.before, &m.after} {
		m.extra = max(m.extra-max(min(side.Spent().Steps, allowance.MaxSteps)-own, 0), 0)
	}
	return err
}

// within resets b and wraps row, which may be nil, so that evaluation is charged to b.
func within(b *meter.Budget, a meter.Allowance, row datum.Row) datum.Row {
	b.Reset(a)
	if row == nil {
		return nil
	}
	return b.Over(row)
}

// isOverBudget reports whether row has a budget and has exceeded it.
func isOverBudget(row datum.Row) bool {
	b, _ := row.(*meter.Budget)
	return b.Exceeded()
}
