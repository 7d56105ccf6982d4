package stored

import (
	"context"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/tag"
)

// Subscriber is the subscription of an Entry.
type Subscriber interface {
	Dismiss(notice *problem.Error) // ends it and notifies its client
	HasEnded() bool
	IsRunning() bool // it is computing events, and may store a reset
}

// Query describes a subscription. It must not change after Entry.Claim or Entry.Save.
type Query struct {
	Key, SQL, Owner string
	Table           log.TableID
	Params          []datum.Value
	Options         QueryOptions // without Node and Params
	Transient       bool         // it gets a row only if it is named
	Subscriber      Subscriber
	SignedOut       func() *problem.Error // returns why the owner's login has ended; may be nil
}

// Entry tracks what the subscriber of a query has received, and keeps the query's row up to date. It
// is safe for concurrent use.
type Entry struct {
	Query
	store  *Store
	stored atomic.Bool // it has a row
	dirty  atomic.Bool // the row must be written

	mu struct {
		sync.Mutex
		sent      log.Position // cursor of the last event sent
		confirmed log.Position // cursor up to which the subscriber has all events
		delivered int64        // number of rows sent
		unstored  bool         // rows were sent since the last call of Confirm
		stored    log.Position // value of confirmed when the row became dirty
		mark      tag.Mark
	}
}

// NewEntry returns the entry of a new subscription. If s is nil, nothing is stored.
func NewEntry(s *Store, q Query) *Entry {
	e := &Entry{Query: q, store: s}
	e.mu.mark = q.Options.Mark
	return e
}

func (e *Entry) options() QueryOptions {
	o := e.Options
	o.Node, o.Params = e.store.options.Node, encodeParams(e.Params)
	return o
}

// StartAt records that a resuming subscriber has all events up to p.
func (e *Entry) StartAt(p log.Position) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.sent, e.mu.confirmed = p, p
}

// RecordSent updates the cursor and the number of rows for events that the subscriber is sent.
func (e *Entry) RecordSent(events []event.Event, rows int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := len(events) - 1; i >= 0; i-- {
		if events[i].MovesCursor() || events[i].Type == event.Reset {
			e.mu.sent = events[i].Cursor
			break
		}
	}
	e.mu.delivered += int64(rows)
	e.mu.unstored = e.mu.unstored || rows > 0
}

// Sent returns the cursor of the last event sent.
func (e *Entry) Sent() log.Position {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.sent
}

// Mark returns the mark of the current generation, or 0 if there is none or it is not stored.
func (e *Entry) Mark() tag.Mark {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.mark
}

// Confirm records that the subscriber has received all events that were sent.
func (e *Entry) Confirm() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.confirmed = e.mu.sent
	// Only delivered rows cause a write, because storing the position itself advances the log.
	// However, a named query must be able to resume without rereading too much of the log.
	due := e.mu.unstored || e.Options.Named && distance(e.mu.stored, e.mu.confirmed) > maxRescan
	e.mu.unstored = false
	// A subscription to system.live_queries must not cause changes to that table.
	if due && e.Table != catalog.SystemLiveQueries && !e.dirty.Swap(true) {
		e.mu.stored = e.mu.confirmed
		e.Save()
	}
}

// maxRescan is the maximum number of log entries that a resumed live query must reread because its
// stored position is behind.
const maxRescan = 100_000

// distance returns the number of log entries between two cursors of one table.
func distance(from, to log.Position) log.Index {
	for _, part := range to.Parts() {
		if before := from.Part(part.Group).Index; before < part.Index {
			return part.Index - before
		}
	}
	return 0
}

// Confirmed returns the cursor up to which the subscriber has all events, and the number of rows
// sent.
func (e *Entry) Confirmed() (cursor log.Position, delivered int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.confirmed, e.mu.delivered
}

// Save schedules a write of the stored query's row.
func (e *Entry) Save() {
	if !e.Transient || e.Options.Named {
		e.store.markDirty(e.Key)
	}
}

// Kill ends the subscription as KILL LIVE QUERY does. DROP USER also deletes its row, but is another reason.
func (e *Entry) Kill() {
	if e.SignedOut != nil {
		if why := e.SignedOut(); why != nil {
			e.Subscriber.Dismiss(why)
		}
	}
	e.Subscriber.Dismiss(problem.New(problem.Cancelled, "live query %s was killed", livequery.Name(e.Key)))
}

// End removes the row of a subscription that has ended or, if it has a name, writes its last position.
func (e *Entry) End() {
	if e.store == nil {
		return
	}
	e.store.mu.Lock()
	if e.Options.Named {
		e.store.mu.ended[e.Key] = e
	} else if !e.Transient || e.stored.Load() {
		e.store.mu.removed[e.Key] = true
	}
	e.store.mu.Unlock()
	e.Save()
}

// StoreReset invalidates the stored position and mark of a named query before its subscriber
// receives a reset. The position might otherwise become valid again, for example when a membership
// is restored, although the subscriber no longer has its rows. If the write fails, the server still
// sends the reset, and subsequent positions have no mark.
func (e *Entry) StoreReset(ctx context.Context, at log.Position) {
	void := at.WithTag(tag.Void)
	e.mu.Lock()
	e.mu.sent, e.mu.confirmed, e.mu.unstored, e.mu.mark = void, void, true, 0
	e.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), e.store.options.Timeout)
	defer cancel()
	if err := Retry(func() error { return e.writeReset(ctx, void) }); err != nil {
		e.store.options.Logger.Warn("store the reset of a live query", "id", e.Key, "error", err)
	}
}

// writeReset stores the position void and the next mark, unless e no longer serves the query.
func (e *Entry) writeReset(ctx context.Context, void log.Position) error {
	row, err := e.store.Read(e.Key)
	if err != nil || row == nil || row.Options.Node != e.store.options.Node || e.Subscriber.HasEnded() {
		return err
	}
	if row.Options.Mark != 0 {
		row.Options.Mark = row.Options.Mark.Next()
	}
	if err := e.store.patch(ctx, row, assignPosition(void), assignOptions(row.Options)); err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.mark = row.Options.Mark
	return nil
}
