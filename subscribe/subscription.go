package subscribe

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/shared"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/tag"
	"kalamlog.dev/kalam/subscribe/visibility"
)

// Subscription is one running live query. It has no goroutine: Next does all the work, so an idle
// subscription costs only memory.
type Subscription struct {
	registry     *Registry
	request      Request
	stopWatching func() bool // stops watching the context of Subscribe

	life     lifetime
	entry    *stored.Entry
	guard    *visibility.Guard
	listener listener

	// The following fields belong to the running Next. While Next is not running, life.mu guards them.

	source        source
	out           event.Buffer
	subscribedDue bool       // Subscribed is still to be sent
	live          *rowSource // source, while all of its events come from the feed; else nil
}

// source computes the events of a subscription: a rowSource for the rows of a table, and a
// shared.Reader for a result. It checks rows with the guard, and adds their events to the buffer.
type source interface {
	// Query returns the query whose rows the subscriber has, or is being sent.
	Query() *compiled.Query
	// Advance works until there are events, the guard is stale, or the feed takes over. Events may
	// precede an error. After ctx ends, the next call continues where this one stopped.
	Advance(ctx context.Context) error
	// Restart makes the subscriber start over with a reset and the current rows of q.
	Restart(q *compiled.Query, reason string)
	// SetVisibility brings the subscriber's rows in line with v. t is the table's current definition.
	SetVisibility(ctx context.Context, t *catalog.Table, v compiled.Visibility) error
	// Position returns the position up to which no events remain to be sent, or zero if it is unknown.
	Position() log.Position
	// Tagged returns p with the tag from which the subscriber can resume.
	Tagged(p log.Position) log.Position
	// IsAt and Pin are those of queryset.Subscription. Only Pin may be called concurrently.
	IsAt(p log.Position) bool
	Pin(p log.Position)
	Close()
}

func (r *Registry) newSubscription(q Request, owner string) *Subscription {
	s := &Subscription{registry: r, request: q, out: event.Buffer{Pool: &r.batches}, subscribedDue: true}
	s.life = lifetime{release: s.release, done: make(chan struct{}), wakeup: make(chan struct{}, 1)}
	s.entry = stored.NewEntry(r.store, stored.Query{
		Key: cmp.Or(q.key, rand.Text()), Owner: owner, Params: q.Params, Transient: q.Transient, Subscriber: &s.life,
		Options: stored.QueryOptions{
			Namespace: q.namespace(), Snapshot: q.Snapshot, LastRows: q.LastRows, Coalesce: q.Coalesce, Named: q.Name != "", Ack: q.Ack, Mark: q.mark,
		},
	})
	return s
}

// open opens the resources for the first call of Next, so that Subscribe can return their errors. row
// is the stored query that s resumes, or nil. After an error, the caller must call closeAll.
func (s *Subscription) open(ctx context.Context, caller identity.Caller, statement *compiled.Statement, find func(*catalog.Catalog) (*catalog.Table, error), row *stored.Row) error {
	r := s.registry
	c := r.options.Materializer.Catalog()
	t, err := find(c)
	if err != nil {
		return err
	}
	if s.guard, err = r.visibility.NewGuard(ctx, c, caller, t, statement, &s.life); err != nil {
		return err
	}
	readsHistory, err := r.authorizeStart(&s.request, caller, t)
	if err != nil {
		return err
	}
	compile := func(c *catalog.Catalog) (*compiled.Query, error) {
		now, err := find(c)
		if err != nil {
			return nil, err
		}
		if now.ID != t.ID {
			return nil, compiled.ErrAltered // another table has taken the name
		}
		return s.guard.State().Compile(now)
	}
	if statement.HasResult() {
		err = s.openResult(compile)
	} else {
		err = s.openRows(ctx, compile, readsHistory)
	}
	if err != nil {
		return err
	}
	sql := s.source.Query().SQL // all subscribers of the query share this copy
	s.request.SQL, s.entry.SQL, s.entry.Table = sql, sql, t.ID
	s.resume(ctx, row)
	return s.checkResumed(ctx)
}

func (s *Subscription) openRows(ctx context.Context, compile func(*catalog.Catalog) (*compiled.Query, error), readsHistory bool) error {
	r := s.registry
	s.listener = listener{life: &s.life, entry: s.entry, guard: s.guard, out: &s.out, events: r.metrics.events, coalesce: s.request.Coalesce}
	rows := &rowSource{
		options: &r.options, log: r.log, scanner: r.scanner, feeds: r.feeds, behind: r.metrics.behind,
		request: &s.request, entry: s.entry, guard: s.guard, out: &s.out, listener: &s.listener, readsHistory: readsHistory,
	}
	s.source = rows
	return rows.start(ctx, compile)
}

func (s *Subscription) openResult(compile func(*catalog.Catalog) (*compiled.Query, error)) error {
	r, q := s.registry, &s.request
	if q.LastRows > 0 {
		return problem.New(problem.BadRequest, "last_rows is for queries whose rows are those of the table").WithHint("use ORDER BY and LIMIT")
	}
	query, err := compile(r.options.Materializer.Catalog())
	if err != nil {
		return err
	}
	s.source, err = r.results.Open(query, q.From, shared.Subscriber{Out: &s.out, Guard: s.guard, Sent: s.entry.Sent, Snapshot: q.Snapshot, AtLeast: q.AtLeast})
	return err
}

// ID returns the name or ID by which the subscriber identifies the subscription.
func (s *Subscription) ID() string { return livequery.Name(s.entry.Key) }

// SetDirectSink makes the feed send events to sink while Next is waiting. These events count as
// returned by Next and as confirmed. Events that are coalesced or carry a mark are always returned
// by Next. SetDirectSink must be called before Next.
func (s *Subscription) SetDirectSink(sink DirectSink) {
	if !s.request.Coalesce && s.request.Ack != stored.AckClient {
		s.listener.sink = sink
	}
}

// Next waits for events and returns at least one, in order. They are valid until the next call,
// which also confirms them (see Confirm). If ctx ends first, Next returns its cause and the
// subscription remains open. After any other error, and after a Failed event, the subscription has
// ended. Only one goroutine may call Next.
func (s *Subscription) Next(ctx context.Context) (*event.Delivery, error) {
	s.releaseDelivery()
	if err := s.life.beginNext(s.confirmPrevious); err != nil {
		return s.lastDelivery(err)
	}
	d, err := s.nextDelivery(ctx)
	ended := s.life.endNext()
	switch {
	case d != nil:
		return s.deliver(d), nil
	case ended != nil:
		return s.lastDelivery(ended)
	case problem.Is(err, problem.ShuttingDown): // Registry.Close is about to end it
		s.life.end(err, nil)
		return s.lastDelivery(err)
	case err != nil && !event.IsEndOf(ctx, err):
		s.out.Batch().AddFailed(s.registry.asProblem(s, err))
		s.registry.metrics.errors.Inc()
		s.life.end(err, nil)
	case err != nil && !s.out.HasEvents():
		s.releaseDelivery()
		return nil, context.Cause(ctx)
	}
	return s.deliver(s.out.Batch().Finish()), nil
}

// nextDelivery returns events from the feed, or collects other events in s.out.
func (s *Subscription) nextDelivery(ctx context.Context) (*event.Delivery, error) {
	for {
		if s.live == nil {
			if err := s.work(ctx); err != nil || s.out.HasEvents() {
				return nil, err
			}
			if !s.guard.IsStale() {
				s.live, _ = s.source.(*rowSource)
			}
			continue
		}
		if d, err := s.live.receive(ctx); d != nil || err != nil {
			return d, err
		}
		s.live = nil
	}
}

// work calls advance with a context that is done when ctx is, or when the subscription ends.
func (s *Subscription) work(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if ended := s.life.setCancel(cancel); ended != nil {
		return ended
	}
	err := s.advance(ctx)
	if s.request.Name != "" {
		if reset := s.out.FirstReset(); reset != nil {
			s.entry.StoreReset(ctx, s.tablePart(reset.Cursor))
		}
	}
	if errors.Is(context.Cause(ctx), errStale) && event.IsEndOf(ctx, err) {
		s.guard.MarkStale() // advance may have cleared it before the interruption, and must run again
		return nil
	}
	return err
}

// advance brings the source up to date with the caller's visibility and the table's columns, and
// advances it.
func (s *Subscription) advance(ctx context.Context) (err error) {
	for err == nil {
		if s.subscribedDue {
			q := s.source.Query()
			s.out.Batch().AddSubscribed(s.ID(), q.SQL, q.Table.QualifiedName(), q.Columns)
			s.subscribedDue = false
		}
		switch {
		case !s.guard.IsStale():
			if err = s.source.Advance(ctx); err == nil {
				return nil
			}
		case s.out.HasEvents():
			return nil
		default:
			err = s.refresh(ctx)
		}
		if errors.Is(err, compiled.ErrAltered) {
			err = s.followAlteration()
		}
	}
	return err
}

// refresh re-evaluates what the caller may see. If that has changed, the subscriber receives the
// difference or starts over.
func (s *Subscription) refresh(ctx context.Context) error {
	switch c, err := s.guard.Refresh(ctx, s.source.Query()); {
	case err != nil || c.Table == nil:
		return err
	case c.Restart != nil:
		s.restart(c.Restart, c.Reason)
		return nil
	default:
		return s.source.SetVisibility(ctx, c.Table, s.guard.State().Visibility)
	}
}

// followAlteration recompiles the query text for the current columns of its table. The subscriber
// receives the new columns, a reset and the current rows.
func (s *Subscription) followAlteration() error {
	t := s.registry.options.Materializer.Catalog().TableByID(s.guard.Table())
	if t == nil {
		return event.TableDropped(s.guard.TableName())
	}
	query, err := s.guard.State().Compile(t)
	if err != nil {
		return err
	}
	s.restart(query, event.OtherColumns)
	return nil
}

// restart replaces the query with one that may have different columns, and starts over.
func (s *Subscription) restart(query *compiled.Query, reason string) {
	s.subscribedDue = true
	s.source.Restart(query, reason)
}

// releaseDelivery frees the most recently returned events, so a waiting subscription holds no
// buffer.
func (s *Subscription) releaseDelivery() {
	s.out.Release()
	s.listener.releaseHeld()
}

// deliver records that d is sent, and returns it as the subscriber receives it.
func (s *Subscription) deliver(d *event.Delivery) *event.Delivery {
	s.entry.RecordSent(d.Events, s.registry.metrics.events.Count(d))
	return d.WithMark(s.mark())
}

// mark returns the mark of the positions that s delivers.
func (s *Subscription) mark() tag.Mark {
	if s.request.Ack != stored.AckClient {
		return 0
	}
	return s.entry.Mark()
}

// lastDelivery returns the final event if the subscriber has not yet been told why the subscription
// ended. Otherwise it returns the error why.
func (s *Subscription) lastDelivery(why error) (*event.Delivery, error) {
	notice := s.life.takeNotice()
	if notice == nil {
		s.releaseDelivery()
		return nil, why
	}
	s.registry.metrics.errors.Inc()
	s.out.Batch().AddFailed(notice)
	return s.deliver(s.out.Batch().Finish()), nil
}

// Confirm records that the subscriber has received all events that Next returned, so a stored query
// resumes after them. Next confirms the previous events itself, unless the request is Transient.
func (s *Subscription) Confirm() { s.entry.Confirm() }

func (s *Subscription) confirmPrevious() {
	if !s.request.Transient { // a poll sends its events only after the last Next
		s.Confirm()
	}
}

// Resumed reports whether the subscription started from a requested position.
func (s *Subscription) Resumed() bool { return s.request.From != nil }

// ResumePosition returns the position after which the subscriber can resume. It is later than the
// last cursor if the subsequent changes did not affect the query. It must not be called while Next
// is running.
func (s *Subscription) ResumePosition() log.Position {
	sent, read := s.entry.Sent(), s.source.Position()
	if sent.Covers(read) {
		return s.mark().On(sent)
	}
	return s.mark().On(s.source.Tagged(sent.Max(read)))
}

// Covers reports whether the subscriber has all changes of its table up to p. It must not be called
// while Next is running.
func (s *Subscription) Covers(p log.Position) bool {
	return s.ResumePosition().Covers(s.tablePart(p))
}

// tablePart returns the part of p for the Raft group of the table.
func (s *Subscription) tablePart(p log.Position) log.Position {
	return s.registry.log.TablePart(s.guard.Table(), p)
}

// Close ends the subscription and frees its resources. If Next is running, it returns immediately
// and frees them. Close is idempotent.
func (s *Subscription) Close() { s.life.end(event.ErrClosed, nil) }

// release frees all resources and removes s from the registry. It is called once.
func (s *Subscription) release() {
	s.closeAll()
	s.stopWatching()
	s.registry.remove(s)
}

// closeAll closes all open resources of s.
func (s *Subscription) closeAll() {
	if s.guard != nil {
		s.guard.Close()
	}
	if s.source != nil {
		s.source.Close()
	}
}
