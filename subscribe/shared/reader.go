package shared

import (
	"context"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/result"
)

// Guard tells a Reader whether its subscriber may still see the result. See visibility.Guard.
type Guard interface {
	IsStale() bool
	IsOutdated() bool
	ReadBy() log.Position
}

// Subscriber describes the recipient of a Reader's events.
type Subscriber struct {
	Client   context.Context //nolint:containedctx // identifies its user
	Out      *event.Buffer
	Guard    Guard
	Sent     func() log.Position // returns the cursor of the last event sent
	Snapshot bool                // it wants the initial rows
	AtLeast  log.Position        // Ready must not be earlier
}

// Reader sends the changes of a result to one subscriber. Only Pin is safe for concurrent use.
type Reader struct {
	sub       Subscriber
	results   *Results
	query     *compiled.Query
	shared    *sharedResult
	pin       pin           // the target of the subscription's Set
	sent      resultVersion // the subscriber's version after pending; number 0: not from shared
	restoring *liveResult   // rebuilds a resuming subscriber's result; nil: not needed
	began     log.Position  // log position at the start; no older result is sent
	behind    bool          // resumed before Subscriber.AtLeast, so Ready is deferred

	memory *admission.MemoryAccount // of restoring, or of the initial rows in pending

	resetReason    string          // reason to start over; empty: none
	pending        []result.Change // changes still to be sent
	pendingInitial bool            // pending holds initial rows
	closing        event.Type      // Ready or Progress, to be sent after pending; empty: none
	readySent      bool            // Ready was sent, or is pending
}

// Open returns a reader of the result of q. If from is not nil, the subscriber has the result at that
// position. The caller must close the reader, even after an error.
func (r *Results) Open(q *compiled.Query, from *log.Position, sub Subscriber) (*Reader, error) {
	reader := &Reader{sub: sub, results: r, query: q, shared: r.acquire(sub.Client, q), began: r.options.Log.Position()}
	reader.memory = r.options.Memory.NewAccount(sub.Client)
	reader.pin.moveTo(reader.shared)
	if from == nil {
		reader.startAtPresent()
		return reader, nil
	}
	if v, known := reader.shared.versionAt(*from); known {
		reader.sent = v
		reader.resume()
		return reader, nil
	}
	reader.sent.until, reader.restoring = *from, newLiveResult(&r.options, q)
	reader.restoring.memory = reader.memory
	return reader, reader.resetIfTrimmed(reader.restoring.startBuildAt(*from))
}

// Query returns the query whose result is being sent.
func (r *Reader) Query() *compiled.Query { return r.query }

// Tagged returns p with the tag of the query.
func (r *Reader) Tagged(p log.Position) log.Position { return r.query.Tagged(p) }

// Pin makes the reader send the result at the position of a running Results.AtEnd.
func (r *Reader) Pin(at log.Position) { r.pin.set(at) }

// IsAt reports whether the subscriber has been sent a complete result at p or later.
func (r *Reader) IsAt(p log.Position) bool {
	return r.readySent && r.closing == "" && r.sent.number > 0 && r.sub.Sent().Covers(r.tablePart(p))
}

// Restart makes the subscriber start over with the current result of q.
func (r *Reader) Restart(q *compiled.Query, reason string) {
	r.replace(q)
	r.startOver(reason)
}

// SetVisibility switches to the result for visibility v. t is the current definition of the table.
func (r *Reader) SetVisibility(_ context.Context, t *catalog.Table, v compiled.Visibility) error {
	if v.Equal(r.query.Visibility()) {
		return nil
	}
	q, err := r.query.WithVisibility(t, v)
	if err == nil {
		r.replace(q)
	}
	return err
}

func (r *Reader) tablePart(p log.Position) log.Position {
	return r.results.options.Log.TablePart(r.query.Table.ID, p)
}

// resume continues after r.sent, which the subscriber already has. Ready is sent first, unless its
// position would be before Subscriber.AtLeast.
func (r *Reader) resume() {
	if r.sent.until.Covers(r.tablePart(r.sub.AtLeast)) {
		r.readySent, r.closing = true, event.Ready
		return
	}
	r.behind, r.sent.number = true, 0
}

// startAtPresent makes the subscriber start with the current result.
func (r *Reader) startAtPresent() {
	r.sent = resultVersion{until: r.tablePart(r.results.options.Log.Position()), rows: result.New(r.query.Plan).Rows()}
}

// startOver makes the subscriber start over with the current result.
func (r *Reader) startOver(reason string) {
	r.stopRestoring()
	r.pending, r.pendingInitial, r.closing = nil, false, ""
	r.resetReason, r.sub.Snapshot, r.readySent, r.behind = reason, true, false, false
	r.startAtPresent()
}

// replace switches the subscriber to the result of a query that differs only in its visible rows.
// The subscriber receives the difference or, if other events are still unsent, starts over.
func (r *Reader) replace(query *compiled.Query) {
	before := r.shared
	r.query, r.shared = query, r.results.acquire(r.sub.Client, query)
	r.pin.moveTo(r.shared)
	r.results.release(before)
	if r.restoring != nil || len(r.pending) > 0 || r.closing != "" || !r.readySent {
		r.startOver(event.OtherRows)
		return
	}
	r.sent.number, r.sent.until = 0, r.tablePart(r.results.options.Log.Position())
}

// resetIfTrimmed makes the subscriber start over if err reports that the log was trimmed. It
// returns any other error.
func (r *Reader) resetIfTrimmed(err error) error {
	p := problem.As(err)
	if p == nil || p.Code != problem.Trimmed {
		return err
	}
	r.startOver(p.Message)
	return nil
}

// Advance runs until there are events or an error, or the guard is stale.
func (r *Reader) Advance(ctx context.Context) error {
	for {
		var err error
		switch {
		case r.sub.Guard.IsStale() && !r.sub.Out.HasEvents():
			return nil
		case len(r.pending) > 0 || r.closing != "":
			r.emit()
			return nil
		case r.sub.Out.HasEvents():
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
func (r *Reader) emit() {
	b := r.sub.Out.Batch()
	if r.resetReason != "" {
		b.AddReset(r.resetReason, r.query.Tagged(r.sent.until))
		r.resetReason = ""
	}
	for len(r.pending) > 0 && b.Size() < r.sub.Out.Budget() {
		b.AddResultChange(r.pending[0], r.pendingInitial)
		r.pending = r.pending[1:]
	}
	if len(r.pending) == 0 {
		b.AddPosition(r.closing, r.query.Tagged(r.sent.until))
		if r.behind && r.readySent {
			b.AddPosition(event.Ready, r.query.Tagged(r.sent.until))
			r.behind = false
		}
		r.pending, r.closing, r.pendingInitial = nil, "", false
		r.memory.Close()
	}
}

// restore continues rebuilding the result that a resuming subscriber has.
func (r *Reader) restore(ctx context.Context) error {
	if _, err := r.restoring.advance(ctx); err != nil || !r.restoring.complete() {
		return err
	}
	r.sent.rows = r.restoring.output.Rows()
	r.stopRestoring()
	r.resume()
	return nil
}

func (r *Reader) stopRestoring() {
	if r.restoring != nil {
		r.restoring.close()
		r.restoring = nil
	}
	r.memory.Close()
}

// follow waits until the result has changed. If the progress interval passes without a change, it
// reports progress.
func (r *Reader) follow(ctx context.Context) error {
	quiet, cancel := context.WithTimeout(ctx, r.results.options.Progress())
	defer cancel()
	// A shared result may lag, and may then contain rows from before the request or rows that were
	// never visible to the caller. Its positions include only the table's group, so they never
	// cover a position of another group.
	from := r.tablePart(r.sent.until.Max(r.began).Max(r.sub.Guard.ReadBy()))
	now, awaited, err := r.nextVersion(quiet, from)
	switch {
	case err != nil && ctx.Err() == nil && event.IsEndOf(quiet, err):
		r.emitProgress()
		return nil
	case err != nil && ctx.Err() != nil: // err may only report that quiet has expired
		return context.Cause(ctx)
	case err != nil:
		r.results.remove(r.shared)
		return err
	}
	if r.sub.Guard.IsOutdated() {
		return nil
	}
	before := r.sent
	r.sent = now
	switch {
	case r.behind: // clients apply changes at a Progress, and skip the Ready of a reconnection
		r.pending, r.closing, r.readySent = before.rows.Diff(now.rows), event.Progress, true
	case !r.readySent:
		r.readySent, r.closing = true, event.Ready
		if r.sub.Snapshot {
			r.pendingInitial, r.pending = true, before.rows.Diff(now.rows)
			return r.memory.Resize(cap(r.pending) * result.ChangeBytes)
		}
	case before.number > 0 && before.number == now.number-1:
		r.pending, r.closing = now.changes, event.Progress
	case before.number == now.number:
		r.closing = event.Progress
	default:
		if r.pending = before.rows.Diff(now.rows); len(r.pending) > 0 || awaited {
			r.closing = event.Progress
		}
	}
	return nil
}

// nextVersion waits for the version to send next, which is not before from. That is the version at
// the pinned position, if the subscriber has not been sent that position. awaited then reports that
// the position must be sent even if the rows are unchanged.
func (r *Reader) nextVersion(ctx context.Context, from log.Position) (v resultVersion, awaited bool, err error) {
	sent := r.sub.Sent()
	number := r.sent.number
	if at := r.tablePart(r.pin.load().at); !sent.Covers(at) {
		number, from, awaited = 0, from.Max(at), true
	}
	v, err = r.shared.wait(ctx, number, from)
	if p := r.pin.load(); p.version.number > 0 && !sent.Covers(p.at) && p.at.Covers(from) {
		return p.version, true, err
	}
	return v, awaited, err
}

// emitProgress reports how far the log has been read, if that position has not been sent yet.
func (r *Reader) emitProgress() {
	at, same := r.shared.positionOf(r.sent.number)
	if same && r.readySent && !r.sub.Sent().Covers(at) {
		r.sent.until, r.closing = at, event.Progress
	}
}

// Position returns the position up to which the subscriber has the result, or zero if it is
// unknown.
func (r *Reader) Position() log.Position {
	if r.shared == nil { // the query has ended
		return log.Position{}
	}
	at, same := r.shared.positionOf(r.sent.number)
	if !same || !r.readySent || r.sent.number == 0 || r.restoring != nil || r.closing != "" {
		return log.Position{}
	}
	return r.results.options.Log.SkipOtherTables(r.query.Table, at)
}

// Close releases the result.
func (r *Reader) Close() {
	r.stopRestoring()
	if r.shared != nil {
		r.pin.moveTo(nil)
		r.results.release(r.shared)
		r.shared = nil
	}
}
