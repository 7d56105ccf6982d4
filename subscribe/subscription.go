package subscribe

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/rights"
)

// Subscription is one running live query. It has no goroutine: Next does all the work, so an idle
// subscription costs only memory.
type Subscription struct {
	id           string // key in the registry and in system.live_queries
	registry     *Registry
	request      Request
	owner        string
	caller       *callers.Caller
	callerIsOwn  bool           // caller is not shared with other subscriptions
	table        log.TableID    // changed by Next while it holds mu
	first        *catalog.Table // as resolved by the request; the query follows its name
	tableName    string
	stopWatching func() bool // stops watching the context of Subscribe
	resumed      bool        // it started from a requested position
	stored       atomic.Bool // it has a row in system.live_queries
	dirty        atomic.Bool // the row must be written

	// The following fields belong to the running Next. While Next is not running, mu guards them.

	query         *liveQuery
	statement     *parsedQuery
	compile       func(*catalog.Table) (*liveQuery, error) // recompiles the request's text
	subscribedDue bool                                     // Subscribed is still to be sent
	// result replaces the fields below for queries with aggregates or ORDER BY.
	result *resultReader
	out    *batch // events being collected, or last returned; nil: none

	resetReason  string             // reason to start over; empty: none
	view         *materializer.View // source of initial
	initial      initialRows        // still to be sent; nil: none
	readyDue     bool               // Ready is still to be sent, after initial
	from         log.Position       // the changes after it are to be sent
	receiver     *receiver          // gets events from the table's feed; nil: not attached
	receivesFrom log.Position       // receiver gets the events after it
	changes      *changeReader      // reads the log up to receivesFrom; nil: caught up
	overlaps     bool               // receiver may get events that were already sent
	live         bool               // all further events come from receiver

	replay         *archive.Replay // from the earliest change until the feed is reached; nil: none
	inFiles        bool            // the next changes come from replay
	bookmarksInLog bool            // positions from the log also carry the bookmark of replay

	readsHistory bool   // it started in the past with the privilege to do so
	authorizedAt uint64 // the catalog version with which passFence last checked the caller

	authorizedBy atomic.Pointer[rights.Rights] // the newest that the subscription has taken into account
	changeover   *changeover                   // to the caller's current visibility; nil: none

	visibility atomic.Pointer[visibilityState]
	stale      atomic.Bool   // visibility may be outdated
	wakeup     chan struct{} // wakes a Next that waits for the feed; capacity 1

	held atomic.Pointer[message] // the events last returned, if they came from receiver

	sink   DirectSink // see SetDirectSink; nil: none
	parkMu sync.Mutex // held while the feed uses the fields of Next; guards the following fields
	parked bool       // Next is waiting, and the feed may use its fields
	unsent *Delivery  // events that sink did not send completely; nil: none

	done chan struct{} // closed when the subscription ends

	mu struct {
		sync.Mutex
		ended   error                   // why the subscription ended; nil: it has not
		notice  *problem.Error          // still to be sent as the last event
		running bool                    // Next is running
		cancel  context.CancelCauseFunc // stops the running Next

		sent      log.Position // cursor of the last event sent
		confirmed log.Position // cursor up to which the subscriber has all events
		delivered int64        // number of rows sent
		unstored  bool         // rows were sent since the last call of Confirm
		stored    log.Position // value of confirmed when the row became dirty
		mark      mark         // of the current generation; 0: none, or not stored
	}
}

// ID returns the name or ID by which the subscriber identifies the subscription.
func (s *Subscription) ID() string { return livequery.Name(s.id) }

// start opens the resources for the first call of Next, so that Subscribe can return their errors.
// After an error, the caller must release s.
func (s *Subscription) start(ctx context.Context, q Request, compile func(*catalog.Catalog) (*liveQuery, error)) error {
	m, l := s.registry.options.Materializer, s.registry.options.Log
	s.subscribedDue, s.readyDue = true, true
	if q.From == nil && q.Snapshot {
		view, err := m.View()
		if err != nil {
			return fmt.Errorf("open view: %w", err)
		}
		s.view = view
		query, err := compile(view.Catalog())
		if err != nil {
			return err
		}
		s.setQuery(query)
		return s.openInitialRows(ctx)
	}
	if q.From == nil {
		s.from = l.Position()
		s.checkVisibility()
	} else {
		s.from = *q.From
	}
	query, err := compile(m.Catalog())
	if err != nil {
		return err
	}
	s.setQuery(query)
	if err := s.openReplay(ctx); err != nil || s.inFiles || s.resetReason != "" {
		return err
	}
	return s.openChanges()
}

// startOverLater makes the following call of Next start over with a reset, because changes after
// s.from have been removed from the log.
func (s *Subscription) startOverLater() {
	s.resetReason = fmt.Sprintf("the changes after %s are no longer kept", s.from.WithTag(0))
}

func (s *Subscription) setQuery(q *liveQuery) {
	s.query, s.table, s.first, s.tableName = q, q.table.ID, q.table, q.table.QualifiedName()
	s.request.SQL = q.sql // all subscribers of q share this copy
}

// openInitialRows prepares the initial rows at s.view. It waits for the log, because a new view may
// be slightly ahead of the part of the log that readers can see.
func (s *Subscription) openInitialRows(ctx context.Context) error {
	l := s.registry.options.Log
	s.from = s.view.Position()
	if err := l.Wait(ctx, s.from); err != nil {
		return fmt.Errorf("wait for the view's position: %w", err)
	}
	s.checkVisibility()
	rows, err := s.registry.newInitialRows(s.view, s.query, s.request.LastRows)
	s.initial = rows
	return err
}

// openChanges attaches to the table's feed, and opens the log if the feed is ahead of s.from. If
// changes in between have been removed, it calls followTrim.
func (s *Subscription) openChanges() error {
	err := s.registry.options.Log.Lost(s.from)
	if err == nil {
		err = s.attach()
	}
	if err == nil && !s.from.Covers(s.receivesFrom) {
		err = s.openLog()
	} else if err == nil {
		s.closeReplay()
	}
	if problem.Is(err, problem.Trimmed) {
		s.followTrim()
		return nil
	}
	return err
}

func (s *Subscription) attach() (err error) {
	s.receiver, s.receivesFrom, err = s.registry.attach(s.query, s, nil)
	s.overlaps = true
	return err
}

// openLog starts reading the log after s.from.
func (s *Subscription) openLog() error {
	changes, err := s.registry.readChanges(s.query.table, s.from)
	if err != nil {
		return fmt.Errorf("tail %s after %s: %w", s.tableName, s.from, err)
	}
	s.changes = changes
	s.registry.metrics.behind.Inc()
	return nil
}

// closeLog stops reading the log.
func (s *Subscription) closeLog() {
	if s.changes != nil {
		s.changes.close()
		s.changes = nil
		s.registry.metrics.behind.Dec()
	}
}

// closeChanges is the inverse of openChanges.
func (s *Subscription) closeChanges() {
	s.closeLog()
	if s.receiver != nil {
		s.receiver.detach(true)
		s.receiver = nil
	}
	s.live = false
}

// Next waits for events and returns at least one, in order. They are valid until the next call,
// which also confirms them (see Confirm). If ctx ends first, Next returns its cause and the
// subscription remains open. After any other error, and after a Failed event, the subscription has
// ended. Only one goroutine may call Next.
func (s *Subscription) Next(ctx context.Context) (*Delivery, error) {
	s.releaseDelivery()
	if err := s.beginNext(); err != nil {
		return s.lastDelivery(err)
	}
	d, err := s.nextDelivery(ctx)
	ended := s.endNext()
	switch {
	case d != nil:
		return s.mark().onDelivery(s.recordSent(d)), nil
	case ended != nil:
		return s.lastDelivery(ended)
	case problem.Is(err, problem.ShuttingDown): // Registry.Close is about to end it
		s.end(err, nil)
		return s.lastDelivery(err)
	case err != nil && !isEndOf(ctx, err):
		s.batch().addFailed(s.registry.asProblem(s, err))
		s.registry.metrics.errors.Inc()
		s.end(err, nil)
	case err != nil && !s.hasEvents():
		s.releaseDelivery()
		return nil, context.Cause(ctx)
	}
	return s.deliver(), nil
}

// nextDelivery returns events from the feed, or collects other events in s.out.
func (s *Subscription) nextDelivery(ctx context.Context) (*Delivery, error) {
	for {
		if !s.live {
			if err := s.work(ctx); err != nil || s.hasEvents() {
				return nil, err
			}
			s.live = s.result == nil && !s.stale.Load()
			continue
		}
		if d, err := s.receive(ctx); d != nil || err != nil {
			return d, err
		}
		s.live = false
	}
}

// isEndOf reports whether err only indicates that ctx is done.
func isEndOf(ctx context.Context, err error) bool {
	return ctx.Err() != nil && (errors.Is(err, context.Cause(ctx)) || errors.Is(err, ctx.Err()))
}

// batch returns the events being collected.
func (s *Subscription) batch() *batch {
	if s.out == nil {
		s.out = s.registry.getBatch()
	}
	return s.out
}

// hasEvents reports whether there are events to return.
func (s *Subscription) hasEvents() bool { return s.out != nil && len(s.out.events) > 0 }

// releaseDelivery frees the most recently returned events, so a waiting subscription holds no
// buffer.
func (s *Subscription) releaseDelivery() {
	s.registry.putBatch(s.out)
	s.out = nil
	s.releaseHeld()
}

func (s *Subscription) releaseHeld() {
	if m := s.held.Swap(nil); m != nil {
		m.release()
	}
}

func (s *Subscription) deliver() *Delivery {
	return s.mark().onDelivery(s.recordSent(s.out.finish()))
}

// recordSent updates the cursor and the counts for d, which is returned to the subscriber.
func (s *Subscription) recordSent(d *Delivery) *Delivery {
	events := d.Events
	rows := s.registry.metrics.count(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := len(events) - 1; i >= 0; i-- {
		if events[i].MovesCursor() || events[i].Type == Reset {
			s.mu.sent = events[i].Cursor
			break
		}
	}
	s.mu.delivered += int64(rows)
	s.mu.unstored = s.mu.unstored || rows > 0
	return d
}

// sent returns the cursor of the last event sent, and the number of rows sent.
func (s *Subscription) sent() (cursor log.Position, delivered int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.sent, s.mu.delivered
}

// lastDelivery returns the final event if the subscriber has not yet been told why the subscription
// ended. Otherwise it returns the error why.
func (s *Subscription) lastDelivery(why error) (*Delivery, error) {
	s.mu.Lock()
	notice := s.mu.notice
	s.mu.notice = nil
	s.mu.Unlock()
	if notice == nil {
		s.releaseDelivery()
		return nil, why
	}
	s.registry.metrics.errors.Inc()
	s.batch().addFailed(notice)
	return s.deliver(), nil
}

// beginNext marks Next as running. If the subscription has ended, it returns the cause.
func (s *Subscription) beginNext() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.ended != nil {
		return s.mu.ended
	}
	if !s.request.Transient { // a poll sends its events only after the last Next
		s.confirmLocked()
	}
	s.mu.running = true
	return nil
}

// work calls advance with a context that is done when ctx is, or when the subscription ends.
func (s *Subscription) work(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.mu.Lock()
	s.mu.cancel = cancel
	ended := s.mu.ended
	s.mu.Unlock()
	if ended != nil {
		return ended
	}
	err := s.advance(ctx)
	s.storeReset(ctx)
	if errors.Is(context.Cause(ctx), errStale) && isEndOf(ctx, err) {
		s.stale.Store(true) // advance may have cleared it before the interruption, and must run again
		return nil
	}
	return err
}

// endNext marks Next as no longer running. If the subscription has ended in the meantime, it frees
// the resources and returns the cause.
func (s *Subscription) endNext() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.running, s.mu.cancel = false, nil
	if s.mu.ended != nil {
		s.release()
	}
	return s.mu.ended
}

// end ends the subscription with the cause why. If notice is not nil, the following call of Next
// returns it as the final event. Only the first call of end has an effect.
func (s *Subscription) end(why error, notice *problem.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.ended != nil {
		return
	}
	s.mu.ended, s.mu.notice = why, notice
	close(s.done)
	if s.mu.cancel != nil {
		s.mu.cancel(why)
	}
	if !s.mu.running { // otherwise Next releases it on return
		s.release()
	}
}

func (s *Subscription) endDropped() {
	s.endWithNotice(errDroppedTable(s.tableName))
}

func errDroppedTable(name string) *problem.Error {
	return problem.New(problem.UnknownTable, "table %s was dropped", name)
}

// endWithNotice ends the subscription and notifies its subscriber.
func (s *Subscription) endWithNotice(notice *problem.Error) { s.end(notice, notice) }

// Close ends the subscription and frees its resources. If Next is running, it returns immediately
// and frees them. Close is idempotent.
func (s *Subscription) Close() { s.end(errClosed, nil) }

// release frees all resources and removes s from the registry. It is called once.
func (s *Subscription) release() {
	s.closeAll()
	s.stopWatching()
	s.registry.remove(s)
}

// closeAll closes all open resources of s.
func (s *Subscription) closeAll() {
	s.leaveCaller()
	if vs := s.visibility.Swap(nil); vs != nil {
		vs.close()
	}
	if s.result != nil {
		s.result.close()
	}
	s.closeView()
	s.closeChanges()
	s.closeChangeover()
	s.closeReplay()
	s.releaseHeld()
}

func (s *Subscription) closeView() {
	if s.view == nil {
		return
	}
	if err := s.view.Close(); err != nil {
		s.registry.options.Logger.Error("close view of live query", "id", s.id, "err", err)
	}
	s.view, s.initial = nil, nil
}
