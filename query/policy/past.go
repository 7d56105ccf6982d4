package policy

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// Past is a moment in the history of the tables that policies read: the later one of a position and
// a time.
type Past struct {
	Position log.Position
	Time     int64 // microseconds
	// Rights has the roles, grants and policies of that moment.
	Rights *rights.Rights
}

// Earlier returns what the SELECT policies of t left to a caller at an earlier moment. The error is
// a *problem.Error Trimmed if the log does not reach back that far, or if the policies read the time,
// because the log does not tell when the caller has read its rows.
func (e *Engine) Earlier(ctx context.Context, caller identity.Caller, t *catalog.Table, at Past) (Bound, error) {
	then := e.Complete()
	then.past = &at
	b, err := then.bind(ctx, &caller, t.ID, identity.Select, clock.Micros(e.clock), nil)
	if err != nil {
		return Bound{}, err
	}
	if b.ReadsTime() {
		return Bound{}, problem.New(problem.Trimmed, "the earlier policies of %s depended on the time", t.QualifiedName())
	}
	return *b, nil
}

// rewind removes the effect of the changes after b.past from what q has found. ends are those of
// its table's partitions in the view.
func (b *binding) rewind(q *subquery, ends []log.Offset) error {
	starts, err := b.log.EndsAt(q.of.ID, q.of.Partitions, b.state.Readiness().Committed(q.of.ID, b.past.Position))
	if err != nil {
		return err
	}
	if !b.undo(q, starts, ends) {
		return problem.New(problem.Trimmed, "the earlier rows of %s are no longer known", q.of.QualifiedName())
	}
	return nil
}

// undo removes the changes between two sets of offsets from q, and reports whether that succeeded.
func (b *binding) undo(q *subquery, starts, ends []log.Offset) bool {
	q.found.fork()
	undo := func(c row.Change) bool { return c.Timestamp < b.past.Time || q.change(c.Old, 1) && q.change(c.New, -1) }
	known := true
	for i, end := range ends {
		known = known && starts[i] <= end && b.eachChange(log.Partition{Table: q.of.ID, ID: log.PartitionID(i)}, starts[i], end, undo)
	}
	return known && q.found.isValid()
}
