package rerun

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/readset"
)

var errPoliciesChanged = problem.New(problem.Serialization, "the tables that the policies read change too often").WithHint("subscribe again")

// run executes the query for its own caller, and starts to watch its reads.
func (q *query) run(ctx context.Context, d *demand) (*version, error) {
	l := q.laneOf(d)
	if err := q.admit(ctx, l); err != nil {
		return nil, err
	}
	v, ev, err := q.evaluate(ctx, d, l, d.request)
	l.slots.release()
	if err != nil {
		return nil, err
	}
	if ev.Scanned { // only executions on keys and indexes have verdicts
		q.seat.pause = max(q.seat.pause, 1)
	}
	if q.node.options.Watches.Affects(ctx, ev.PolicyReads, ev.BoundAfter, ev.BoundBy) {
		return nil, errPoliciesChanged
	}
	return v, q.watch(ctx, v, slices.Concat(ev.Reads, ev.PolicyReads), q.notify)
}

// admit waits for a slot of a lane, which the caller must release, and until the lane's debt is paid.
func (q *query) admit(ctx context.Context, l *lane) error {
	if err := l.slots.acquire(ctx); err != nil {
		return err
	}
	err := q.pay(ctx, &l.budget)
	if err != nil {
		l.slots.release()
	}
	return err
}

// evaluate executes a request, and charges that to a lane. The version is not yet watched.
func (q *query) evaluate(ctx context.Context, d *demand, l *lane, request *read.LiveQuery) (_ *version, ev read.Evaluation, err error) {
	node, out := q.node, collector{limit: q.node.options.ResultBytes}
	err = node.options.Materializer.RetryAfterCommit(ctx, func() (err error) {
		start := now()
		ev, err = node.options.Evaluate(ctx, request, d.caller, d.moment, &out)
		d.user.charge(l, start, ev.Cost)
		q.cost.Store(int64(ev.Cost))
		q.pace.charge(start, ev.Cost)
		node.count(&ev)
		if materializer.IsCommittingError(err) {
			d.moment = read.Moment{}
		}
		return err
	})
	if err == nil {
		err = node.awaitReads(ctx, &ev)
	}
	if err != nil {
		return nil, ev, err
	}
	return &version{content: out.finish(ev.Ordered), at: ev.Position, basis: ev.Basis}, ev, nil
}

func (qs *Queries) count(ev *read.Evaluation) {
	path := "index"
	if ev.Scanned {
		path = "duckdb"
	}
	qs.runs.WithLabelValues(path).Inc()
	qs.cost.Add(ev.Cost.Seconds())
}

// watch starts to follow the reads of v.
func (q *query) watch(ctx context.Context, v *version, reads []*readset.Read, wake func()) (err error) {
	for _, r := range reads {
		v.spans += r.Compact()
	}
	v.watch, err = q.node.options.Watches.Watch(ctx, reads, v.at, wake)
	return err
}

var errLargeTransaction = problem.New(problem.Serialization, "large transactions keep changing the tables of the query").WithHint("subscribe again")

// awaitReads waits until the log has the positions of an execution, because the state can be ahead of it.
//
// It rejects an execution within the span of a large transaction, once that has ended. Its result lacks
// changes that precede its position, which no watch would notice.
func (qs *Queries) awaitReads(ctx context.Context, ev *read.Evaluation) error {
	if err := qs.options.Log.Wait(ctx, ev.Position.Max(ev.BoundBy)); err != nil {
		return err
	}
	m := qs.options.Materializer
	for _, r := range slices.Concat(ev.Reads, ev.PolicyReads) {
		for _, at := range []log.Position{ev.BoundAfter, ev.Position} {
			if !m.Readiness().Committed(r.Table.ID, at).Covers(at) {
				end, err := m.Readiness().NextWhole(ctx, r.Table.ID, at)
				return cmp.Or(err, qs.options.Log.Wait(ctx, end), error(errLargeTransaction))
			}
		}
	}
	return nil
}
