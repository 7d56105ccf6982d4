package rerun

import (
	"cmp"
	"context"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/read/readset"
)

var errPoliciesChanged = problem.New(problem.Serialization, "the tables that the policies read change too often").WithHint("subscribe again")

// run executes the query for its own caller, and starts to watch its reads.
func (q *query) run(ctx context.Context, d *demand) (*version, error) {
	l := q.laneOf(d)
	if err := q.admit(ctx, l); err != nil {
		return nil, err
	}
	x := attempt{request: *d.request}
	if v, _ := q.current(); v != nil && v.agreement == nil && v.basis.Holds(d.caller) {
		x.base = v
	}
	err := q.evaluate(ctx, d, l, &x)
	l.slots.release()
	if err != nil {
		return nil, err
	}
	if x.Private {
		q.seat.pause = max(q.seat.pause, 1)
	}
	if q.node.options.Watches.Affects(ctx, x.PolicyReads, x.BoundAfter, x.BoundBy) {
		return nil, errPoliciesChanged
	}
	return q.complete(ctx, &x, slices.Concat(x.Reads, x.PolicyReads), q.notify)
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

// attempt is an execution whose reads are not yet watched.
type attempt struct {
	request  read.LiveQuery
	base     *version       // the latest one, whose parts it may replace; may be nil
	verdicts *read.Verdicts // of base, if that is shared

	read.Evaluation
	began time.Time
	out   collector
	patch *patch // nil: it has all rows
}

// evaluate executes a request, and charges that to a lane.
func (q *query) evaluate(ctx context.Context, d *demand, l *lane, x *attempt) error {
	x.request.Earlier = q.node.earlier(x.base, x.verdicts)
	err := q.evaluateOnce(ctx, d, l, x)
	if x.Only != nil && (problem.Is(err, problem.BodyTooLarge) || err == nil && !x.preparePatch()) {
		x.request.Earlier = nil
		err = q.evaluateOnce(ctx, d, l, x)
	}
	if x.Parts != nil && problem.Is(err, problem.BodyTooLarge) { // the rows outside of LIMIT and OFFSET must not count
		x.request.Undivided = true
		err = q.evaluateOnce(ctx, d, l, x)
	}
	if err != nil {
		return err
	}
	return q.node.awaitReads(ctx, &x.Evaluation)
}

func (q *query) evaluateOnce(ctx context.Context, d *demand, l *lane, x *attempt) error {
	node := q.node
	x.out = collector{limit: node.options.ResultBytes}
	return node.options.Materializer.RetryAfterCommit(ctx, func() (err error) {
		x.began = now()
		x.Evaluation, err = node.options.Evaluate(ctx, &x.request, d.caller, d.moment, &x.out)
		d.user.charge(l, x.began, x.Cost)
		q.cost.Store(int64(x.Cost))
		q.pace.charge(x.began, x.Cost)
		node.count(&x.Evaluation)
		if materializer.IsCommittingError(err) {
			d.moment = read.Moment{}
		}
		return err
	})
}

func (qs *Queries) count(ev *read.Evaluation) {
	path := "index"
	if ev.Scanned {
		path = "duckdb"
	} else if ev.Only != nil {
		path = "rows"
	}
	qs.runs.WithLabelValues(path).Inc()
	qs.cost.Add(ev.Cost.Seconds())
}

// earlier describes a version whose parts the next execution can replace, or returns nil. v may be nil.
func (qs *Queries) earlier(v *version, verdicts *read.Verdicts) *read.Earlier {
	if v == nil || v.parts == nil || v.weight() > v.parts.most {
		return nil
	}
	e := &read.Earlier{Driver: v.parts.driver, Verdicts: verdicts}
	if v.expiry != nil {
		e.Horizon = v.expiry.horizon
	}
	e.Changed = func(ctx context.Context, at log.Position, now int64) (parts []string, ok bool) {
		if !at.Covers(v.at) || qs.options.Log.Wait(ctx, at) != nil || !v.basis.CanContinue() {
			return nil, false
		}
		if parts, ok = v.watch.Changed(ctx, at); ok {
			parts, ok = v.expiry.appendDue(parts, now)
		}
		slices.Sort(parts)
		return slices.Compact(parts), ok
	}
	return e
}

// preparePatch reports whether the parts that x has computed can replace those of its base.
func (x *attempt) preparePatch() bool {
	// The verdicts of a shared execution cover its definitions and policies.
	if slices.Equal(x.out.columns, x.base.columns) && (x.verdicts != nil || x.Basis.Equal(x.base.basis)) {
		x.patch = x.base.parts.prepare(x.Only.Parts, x.Parts, x.out.Rows)
	}
	if x.patch != nil && x.patch.bytes > x.out.limit {
		x.patch = nil
	}
	return x.patch != nil
}

const (
	spareWeight  = 256 // by which any result may grow before the whole query runs again
	spareChanges = 64  // parts that can be replaced at once, beyond half of the rows
)

// complete makes a version of x, and starts to follow its reads.
func (q *query) complete(ctx context.Context, x *attempt, reads []*readset.Read, wake func()) (_ *version, err error) {
	v, watches := &version{at: x.Position, basis: x.Basis}, q.node.options.Watches
	compact(reads)
	var before *expiry
	switch {
	case x.patch != nil:
		if v.watch, err = x.base.watch.Continue(ctx, x.Only.Parts, reads, v.at); err == nil {
			v.parts, before = x.base.parts, x.base.expiry
			v.parts.apply(x.patch)
		}
	case x.Parts != nil:
		v.parts = newParts(x.Parts, &x.out, x.Ordered)
		v.watch, err = watches.WatchParts(ctx, reads, v.at, len(x.out.Rows)/2+spareChanges, wake)
	default:
		v.watch, err = watches.Watch(ctx, reads, v.at, wake)
	}
	if err != nil {
		return nil, err
	}
	v.spans, v.held, v.expiry = v.watch.Spans(), len(x.out.Rows), newExpiry(&x.Evaluation, x.began, before, wake)
	if v.parts == nil {
		v.content = x.out.finish(x.out.Rows, x.Ordered, false)
		return v, nil
	}
	v.held, x.out.bytes = len(v.parts.rows), v.parts.bytes
	if v.content = x.out.finish(v.parts.window(v.parts.rows), x.Ordered, v.parts.byText); x.patch == nil {
		v.parts.most = 2*v.weight() + spareWeight
	}
	return v, nil
}

// compact prepares the reads of an execution for a watch.
func compact(reads []*readset.Read) {
	for i, r := range reads {
		r.Number = i
		r.Compact()
	}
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
