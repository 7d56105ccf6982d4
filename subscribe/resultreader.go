package subscribe

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/result"
)

// resultReader sends the changes of a result to one subscriber.
type resultReader struct {
	sub       *Subscription
	shared    *sharedResult
	pin       pin           // the target of the subscription's Set
	sent      resultVersion // the subscriber's version after pending; number 0: not from shared
	restoring *liveResult   // rebuilds a resuming subscriber's result; nil: not needed
	snapshot  bool          // the subscriber wants the initial rows
	began     log.Position  // log position at the start; no older result is sent
	behind    bool          // resumed before Request.AtLeast, so Ready is deferred

	resetReason    string          // reason to start over; empty: none
	pending        []result.Change // changes still to be sent
	pendingInitial bool            // pending holds initial rows
	closing        EventType       // Ready or Progress, to be sent after pending; empty: none
	readySent      bool            // Ready was sent, or is pending
}

// startResult is the equivalent of start for queries with aggregates or ORDER BY.
func (s *Subscription) startResult(q Request, compile func(*catalog.Catalog) (*liveQuery, error)) error {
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
	s.result.pin.moveTo(s.result.shared)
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

// resume continues after r.sent, which the subscriber already has. Ready is sent first, unless its
// position would be before Request.AtLeast.
func (r *resultReader) resume() {
	if r.sent.until.Covers(r.sub.tablePart(r.sub.request.AtLeast)) {
		r.readySent, r.closing = true, Ready
		return
	}
	r.behind, r.sent.number = true, 0
}

// startAtPresent makes the subscriber start with the current result.
func (r *resultReader) startAtPresent() {
	none := newLiveResult(r.sub.registry, r.sub.query)
	r.sent = resultVersion{until: none.tablePosition(r.sub.registry.options.Log.Position()), rows: none.output.Rows()}
}

// startOver makes the subscriber start over with the current result.
func (r *resultReader) startOver(reason string) {
	if r.restoring != nil {
		r.restoring.close()
		r.restoring = nil
	}
	r.pending, r.pendingInitial, r.closing = nil, false, ""
	r.resetReason, r.snapshot, r.readySent, r.behind = reason, true, false, false
	r.startAtPresent()
}

// replace switches the subscriber to the result of a query that differs only in its visible rows.
// The subscriber receives the difference or, if other events are still unsent, starts over.
func (r *resultReader) replace(query *liveQuery) {
	before := r.shared
	r.shared = r.sub.registry.acquireResult(query)
	r.pin.moveTo(r.shared)
	r.sub.registry.releaseResult(before)
	if r.restoring != nil || len(r.pending) > 0 || r.closing != "" || !r.readySent {
		r.startOver(otherRows)
		return
	}
	r.sent.number, r.sent.until = 0, r.sub.tablePart(r.sub.registry.options.Log.Position())
}

// resetIfTrimmed makes the subscriber start over if err reports that the log was trimmed. It
// returns any other error.
func (r *resultReader) resetIfTrimmed(err error) error {
	p := problem.As(err)
	if p == nil || p.Code != problem.Trimmed {
		return err
	}
	r.startOver(p.Message)
	return nil
}

// advance runs until there are events or an error.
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

// emit converts pending changes to events, up to the budget.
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

// restore continues rebuilding the result that a resuming subscriber has.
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

// follow waits until the result has changed. If the progress interval passes without a change, it
// reports progress.
func (r *resultReader) follow(ctx context.Context) error {
	quiet, cancel := context.WithTimeout(ctx, r.sub.registry.options.Progress)
	defer cancel()
	// A shared result may lag, and may then contain rows from before the request or rows that were
	// never visible to the caller. Its positions include only the table's group, so they never
	// cover a position of another group.
	from := r.sub.tablePart(r.sent.until.Max(r.began).Max(r.sub.visibility.Load().readBy))
	now, awaited, err := r.nextVersion(quiet, from)
	switch {
	case err != nil && ctx.Err() == nil && isEndOf(quiet, err):
		r.emitProgress()
		return nil
	case err != nil && ctx.Err() != nil: // err may only report that quiet has expired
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
	case before.number == now.number:
		r.closing = Progress
	default:
		if r.pending = before.rows.Diff(now.rows); len(r.pending) > 0 || awaited {
			r.closing = Progress
		}
	}
	return nil
}

// nextVersion waits for the version to send next, which is not before from. That is the version at
// the pinned position, if the subscriber has not been sent that position. awaited then reports that
// the position must be sent even if the rows are unchanged.
func (r *resultReader) nextVersion(ctx context.Context, from log.Position) (v resultVersion, awaited bool, err error) {
	sent, _ := r.sub.sent()
	number := r.sent.number
	if at := r.sub.tablePart(r.pin.load().at); !sent.Covers(at) {
		number, from, awaited = 0, from.Max(at), true
	}
	v, err = r.shared.wait(ctx, number, from)
	if p := r.pin.load(); p.version.number > 0 && !sent.Covers(p.at) && p.at.Covers(from) {
		return p.version, true, err
	}
	return v, awaited, err
}

// emitProgress reports how far the log has been read, if that position has not been sent yet.
func (r *resultReader) emitProgress() {
	at, same := r.shared.positionOf(r.sent.number)
	if sent, _ := r.sub.sent(); same && r.readySent && !sent.Covers(at) {
		r.sent.until, r.closing = at, Progress
	}
}

// position returns the position up to which the subscriber has the result, or zero if it is
// unknown.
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
		r.pin.moveTo(nil)
		r.sub.registry.releaseResult(r.shared)
		r.shared = nil
	}
}
