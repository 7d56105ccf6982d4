package subscribe

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/subscribe/result"
)

// resultReader sends one subscriber the changes of a result.
type resultReader struct {
	sub       *Subscription
	shared    *sharedResult
	sent      resultVersion // what the subscriber has after pending; number 0: not from shared
	restoring *liveResult   // rebuilds what a resuming subscriber has; nil: not needed
	snapshot  bool          // the subscriber wants the initial rows
	began     log.Position  // of the log when the subscription began; no older result is sent
	behind    bool          // the subscriber has resumed before Request.AtLeast; Ready waits

	resetReason    string          // why to start over; empty: no need to
	pending        []result.Change // changes still to be sent
	pendingInitial bool            // pending are initial rows
	closing        EventType       // Ready or Progress, to be sent after pending; empty: nothing
	readySent      bool            // Ready was sent, or is pending
}

// startResult is start for queries with aggregates or ORDER BY.
func (s *Subscription) startResult(q Request, compile func(*materializer.Catalog) (*liveQuery, error)) error {
	if q.LastRows > 0 {
		return problem.New(problem.BadRequest, "last_rows is for queries whose rows are those of the table").WithHint("use ORDER BY and LIMIT")
	}
	query, err := compile(s.registry.options.Materializer.Catalog())
	if err != nil {
		return err
	}
	s.setQuery(query)
	s.subscribedDue = true
	s.result = &resultReader{sub: s, shared: s.registry.acquireResult(query), snapshot: q.Snapshot}
	s.result.began = s.registry.options.Log.Position()
	if q.From == nil {
		s.result.startAtPresent()
		return nil
	}
	if v, known := s.result.shared.versionAt(*q.From); known {
		s.result.sent = v
		s.result.resume()
		return nil
	}
	s.result.sent.until = *q.From
	s.result.restoring = newLiveResult(s.registry, query)
	return s.result.resetIfTrimmed(s.result.restoring.startBuildAt(*q.From))
}

// resume continues after r.sent, which the subscriber has. Ready comes first, unless its position
// would be before Request.AtLeast.
func (r *resultReader) resume() {
	if r.sent.until.Covers(r.sub.tablePart(r.sub.request.AtLeast)) {
		r.readySent, r.closing = true, Ready
		return
	}
	r.behind, r.sent.number = true, 0
}

// startAtPresent makes the subscriber start with the present result.
func (r *resultReader) startAtPresent() {
	none := newLiveResult(r.sub.registry, r.sub.query)
	r.sent = resultVersion{until: none.tablePosition(r.sub.registry.options.Log.Position()), rows: none.output.Rows()}
}

// startOver makes the subscriber start over with the present result.
func (r *resultReader) startOver(reason string) {
	if r.restoring != nil {
		r.restoring.close()
		r.restoring = nil
	}
	r.pending, r.pendingInitial, r.closing = nil, false, ""
	r.resetReason, r.snapshot, r.readySent, r.behind = reason, true, false, false
	r.startAtPresent()
}

// replace makes the subscriber follow the result of another query, which shows the same of other
// rows. It is told the difference, unless something else has not been sent yet.
func (r *resultReader) replace(query *liveQuery) {
	before := r.shared
	r.shared = r.sub.registry.acquireResult(query)
	r.sub.registry.releaseResult(before)
	if r.restoring != nil || len(r.pending) > 0 || r.closing != "" || !r.readySent {
		r.startOver(otherRows)
		return
	}
	r.sent.number, r.sent.until = 0, r.sub.tablePart(r.sub.registry.options.Log.Position())
}

// resetIfTrimmed makes the subscriber start over if err says that the log does not reach back far
// enough. It returns any other error.
func (r *resultReader) resetIfTrimmed(err error) error {
	p := problem.As(err)
	if p == nil || p.Code != problem.Trimmed {
		return err
	}
	r.startOver(p.Message)
	return nil
}

// advance works until there are events or an error.
func (r *resultReader) advance(ctx context.Context) error {
	for {
		var err error
		switch {
		case r.sub.stale.Load() && !r.sub.hasEvents():
			return nil
		case len(r.pending) > 0 || r.closing != "":
			r.emit()
			return nil
		case r.sub.hasEvents():
			return nil
		case r.restoring != nil:
			err = r.resetIfTrimmed(r.restore(ctx))
		default:
			err = r.follow(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// emit turns pending changes into events, up to the budget.
func (r *resultReader) emit() {
	b := r.sub.batch()
	if r.resetReason != "" {
		b.addReset(r.resetReason, r.sub.query.tagged(r.sent.until))
		r.resetReason = ""
	}
	for len(r.pending) > 0 && b.size() < r.sub.budget() {
		b.addResultChange(r.pending[0], r.pendingInitial)
		r.pending = r.pending[1:]
	}
	if len(r.pending) == 0 {
		b.addPosition(r.closing, r.sub.query.tagged(r.sent.until))
		if r.behind && r.readySent {
			b.addPosition(Ready, r.sub.query.tagged(r.sent.until))
			r.behind = false
		}
		r.pending, r.closing, r.pendingInitial = nil, "", false
	}
}

// restore continues to rebuild the result that a resuming subscriber has.
func (r *resultReader) restore(ctx context.Context) error {
	if _, err := r.restoring.advance(ctx); err != nil || !r.restoring.complete() {
		return err
	}
	r.sent.rows = r.restoring.output.Rows()
	r.restoring.close()
	r.restoring = nil
	r.resume()
	return nil
}

// follow waits until the result has changed. After the progress interval without a change it
// reports progress.
func (r *resultReader) follow(ctx context.Context) error {
	quiet, cancel := context.WithTimeout(ctx, r.sub.registry.options.Progress)
	defer cancel()
	// A shared result may lag, and have rows from before the request, or that the caller never saw.
	// Its positions are those of the table's group, and never cover those of another.
	from := r.sub.tablePart(r.sent.until.Max(r.began).Max(r.sub.visibility.Load().readBy))
	now, err := r.shared.wait(quiet, r.sent.number, from)
	switch {
	case err != nil && ctx.Err() == nil && isEndOf(quiet, err):
		r.emitProgress()
		return nil
	case err != nil && ctx.Err() != nil: // err may be the end of quiet
		return context.Cause(ctx)
	case err != nil:
		r.sub.registry.removeResult(r.shared)
		return err
	}
	if r.sub.isOutdated() {
		return nil
	}
	before := r.sent
	r.sent = now
	switch {
	case r.behind: // clients apply changes at a Progress, and skip the Ready of a reconnection
		r.pending, r.closing, r.readySent = before.rows.Diff(now.rows), Progress, true
	case !r.readySent:
		r.readySent, r.closing = true, Ready
		if r.snapshot {
			r.pendingInitial, r.pending = true, before.rows.Diff(now.rows)
		}
	case before.number > 0 && before.number == now.number-1:
		r.pending, r.closing = now.changes, Progress
	default:
		if r.pending = before.rows.Diff(now.rows); len(r.pending) > 0 {
			r.closing = Progress
		}
	}
	return nil
}

// emitProgress reports how far the log was read, if that is new.
func (r *resultReader) emitProgress() {
	at, same := r.shared.positionOf(r.sent.number)
	if sent, _ := r.sub.sent(); same && r.readySent && !sent.Covers(at) {
		r.sent.until, r.closing = at, Progress
	}
}

// position returns up to where the subscriber has the result, or zero if that is not known.
func (r *resultReader) position() log.Position {
	if r.shared == nil { // the query has ended
		return log.Position{}
	}
	at, same := r.shared.positionOf(r.sent.number)
	if !same || !r.readySent || r.sent.number == 0 || r.restoring != nil || r.closing != "" {
		return log.Position{}
	}
	return at
}

// close releases the result.
func (r *resultReader) close() {
	if r.restoring != nil {
		r.restoring.close()
		r.restoring = nil
	}
	if r.shared != nil {
		r.sub.registry.releaseResult(r.shared)
		r.shared = nil
	}
}
