package compiled

import (
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/subscribe/event"
)

// The expressions of a live query run for every change, so their budget is smaller than that of a
// statement. It applies to the compilation of the query, and then to each row.
var liveAllowance = meter.Allowance{Steps: 1 << 23, MaxSteps: 1 << 30, Bytes: 4 << 20}

// queryCost is the cost of a live query, as determined during compilation.
type queryCost struct {
	costly bool // evaluation can take more than a few passes over a row
	spare  int  // number of further expressions before the query is costly
}

// add counts an expression. p is nil for a plain column.
func (e *queryCost) add(p *expr.Program) {
	e.spare--
	e.costly = e.costly || p != nil && p.Costly() || e.spare < 0
}

// Costly reports whether evaluating q can take more than a few passes over a row.
func (q *Query) Costly() bool { return q.cost.costly }

// Bounded wraps row so that all expressions of q share one budget.
func (q *Query) Bounded(row datum.Row) datum.Row {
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

// FeedBudget limits the work that a feed spends on one change.
type FeedBudget struct {
	extra         int64 // remainder of feedExtraSteps
	before, after meter.Budget
	rows          Change
}

// Reset starts the next change.
func (m *FeedBudget) Reset() { m.extra = feedExtraSteps }

// Emit calls q.Emit within the feed's budget. If it fails, b is unchanged. The subscribers then
// read the change from the log, where the query has its full budget and delays no other query.
func (m *FeedBudget) Emit(q *Query, b *event.Batch, c *Change, cursor func() log.Position) error {
	if !q.cost.costly {
		return q.Emit(b, c, cursor)
	}
	own := feedSteps + feedStepsPerByte*int64(max(len(c.Old), len(c.New)))
	allowance := liveAllowance
	allowance.MaxSteps = min(own+min(m.extra, feedExtraSteps/feedExtraShare), allowance.MaxSteps)
	m.rows = Change{Change: c.Change, Before: within(&m.before, allowance, c.Before), After: within(&m.after, allowance, c.After)}
	err := q.Emit(b, &m.rows, cursor)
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

// maxExpansion is the number of bytes by which a live query may grow when its parameters, claims or
// aliases are expanded. Fingerprints and GROUP BY need the expanded text before the compilation
// budget applies.
const maxExpansion = 32 << 20

var errExpansion = problem.New(problem.TooExpensive, "the live query repeats more than %s of parameters, claims or aliases", size.Bytes(maxExpansion)).
	WithHint("use a large value only once")

// checkExpansion returns an error if the values in bound are much larger than s.
func (s *Statement) checkExpansion(bound *parse.Relational) error {
	room := maxExpansion + len(s.sql)
	for _, v := range s.Params {
		room += v.Size()
	}
	mapParts(bound, func(n expr.Node) expr.Node {
		if l, ok := n.(expr.Literal); ok && room >= 0 {
			room -= l.Value.Size() - datum.Value{}.Size()
		}
		return n
	})
	if room < 0 {
		return errExpansion
	}
	return nil
}

// repetition is the size of the expressions that have replaced aliases and the numbers of items.
type repetition struct{ bytes int }

func (r *repetition) add(item expr.Node) error {
	expr.Rewrite(item, func(n expr.Node) expr.Node {
		l, _ := n.(expr.Literal) // other nodes count as much as a NULL
		r.bytes += l.Value.Size()
		return n
	})
	if r.bytes > maxExpansion {
		return errExpansion
	}
	return nil
}
