package subscribe

import (
	"cmp"
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/query/read/freshness"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/tag"
)

// Subscription is one running live query. It has no goroutine: Next does all the work, so an idle
// subscription costs only memory.
type Subscription struct {
	registry     *Registry
	request      Request
	client       admission.Client
	stopWatching func() bool // stops watching the context of Subscribe

	life    lifetime
	entry   *stored.Entry
	key     string                   // in the registry; that of entry, unless the request is hosted
	current atomic.Pointer[producer] // Next replaces it when the query moves to another node
	table   *tableQuery              // the producer, or nil if that is of another type

	sharedCaller *callers.Caller // of the connection; may be nil
	began        log.Position    // the start of a request without a position and initial rows; else zero
	told         sentState
	pullKind     byte // with which a link asks for events

	// out and the state of producer belong to the running Next. While none is running, life.mu guards them.
	out event.Buffer

	warningsMu sync.Mutex // keeps the warnings of an older catalog from replacing those of a newer one
}

// producer computes the events of a subscription.
type producer interface {
	// Advance adds events to the buffer. After ctx ends, the next call continues where this one stopped.
	Advance(ctx context.Context) error
	// ResumePosition and Covers are those of Subscription. sent is the last cursor.
	ResumePosition(sent log.Position) log.Position
	Covers(p log.Position) bool
	// Relations returns the tables and views that the query names. It is safe for concurrent use.
	Relations(c *catalog.Catalog) []freshness.Name
	Close()

	// These methods are those of visibility.Guard.
	Caller() *callers.Caller
	FollowCaller(ctx context.Context)
	FollowCatalog(c *catalog.Catalog)
	CatchUp()

	// These methods are those of queryset.Subscription.
	IsAt(p log.Position) bool
	IsWhole(p log.Position) bool
	AppendTables(ids []log.TableID) []log.TableID
	Pin(p log.Position)
	TablePart(p log.Position) log.Position
	ReadBy() log.Position
}

func (r *Registry) newSubscription(ctx context.Context, q Request, owner string) *Subscription {
	s := &Subscription{registry: r, request: q, out: event.Buffer{Pool: &r.batches}, sharedCaller: callers.FromContext(ctx), pullKind: pullEvents}
	key, store := cmp.Or(q.key, rand.Text()), r.store
	if s.key = key; q.hosted { // the front stores it, and may be this node
		s.key, store = rand.Text(), nil
	}
	s.life = lifetime{release: s.release, done: make(chan struct{}), wakeup: make(chan struct{}, 1)}
	s.entry = stored.NewEntry(store, stored.Query{
		Key: key, Owner: owner, Params: q.Params, Transient: q.Transient, Subscriber: &s.life, SignedOut: s.signedOut,
		Options: stored.QueryOptions{
			Namespace: q.namespace(), Snapshot: q.Snapshot, LastRows: q.LastRows, Coalesce: q.Coalesce, Named: q.Name != "", Ack: q.Ack, Mark: q.mark,
			Source: q.Source, Written: q.written,
		},
	})
	return s
}

func (s *Subscription) producer() producer     { return *s.current.Load() }
func (s *Subscription) setProducer(p producer) { s.current.Store(&p) }

// signedOut must be called only after the Registry has added s.
func (s *Subscription) signedOut() *problem.Error {
	_, err := s.producer().Caller().Latest()
	return problem.As(err)
}

// ID returns the name or ID by which the subscriber identifies the subscription.
func (s *Subscription) ID() string { return livequery.Name(s.entry.Key) }

// SetDirectSink makes the feed send events to sink while Next is waiting. These events count as
// returned by Next and as confirmed. Events that are coalesced or carry a mark are always returned
// by Next. SetDirectSink must be called before Next.
func (s *Subscription) SetDirectSink(sink DirectSink) {
	if s.table != nil && !s.request.Coalesce && s.request.Ack != stored.AckClient {
		s.table.listener.sink = sink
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

// nextDelivery returns events from a feed, or collects other events in s.out.
func (s *Subscription) nextDelivery(ctx context.Context) (*event.Delivery, error) {
	for {
		var d *event.Delivery
		var err error
		if s.table != nil {
			d, err = s.table.next(ctx, s.work)
		} else {
			err = s.work(ctx)
		}
		if d == nil && err != nil && !s.isRemote() {
			err = s.followLoss(ctx, err)
		}
		if d != nil || err != nil || s.out.HasEvents() {
			return d, err
		}
	}
}

// work calls Advance with a context that is done when ctx is, or when the subscription ends.
func (s *Subscription) work(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if ended := s.life.setCancel(cancel); ended != nil {
		return ended
	}
	if s.life.evicted.Load() && !s.isRemote() {
		return log.Elsewhere(0)
	}
	if s.out.WarningsDue() { // after setCancel, so that a later change interrupts Advance
		s.out.AddWarnings()
		return nil
	}
	err := s.producer().Advance(s.registry.options.Scheduler.BeginFor(ctx, s.client))
	if s.request.Retyped != nil { // Advance may have met a catalog that the registry has not followed yet
		s.checkTranslation(s.registry.options.Materializer.Catalog())
	}
	if s.request.Name != "" && !s.request.hosted {
		if reset := s.out.FirstReset(); reset != nil {
			s.entry.StoreReset(ctx, s.producer().TablePart(reset.Cursor))
		}
	}
	return err
}

// releaseDelivery frees the most recently returned events, so a waiting subscription holds no
// buffer.
func (s *Subscription) releaseDelivery() {
	s.out.Release()
	if s.table != nil {
		s.table.listener.releaseHeld()
	}
}

// deliver records that d is sent, and returns it as the subscriber receives it.
func (s *Subscription) deliver(d *event.Delivery) *event.Delivery {
	s.entry.RecordSent(d.Events, s.registry.metrics.events.Count(d))
	if s.registry.mayMove(&s.request) {
		s.told.record(d)
	}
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
	return s.mark().On(s.producer().ResumePosition(s.entry.Sent()))
}

// Covers reports whether the subscriber has all changes of its table up to p, and no partial result
// of a view. It must not be called while Next is running.
func (s *Subscription) Covers(p log.Position) bool {
	return s.producer().Covers(p)
}

// Close ends the subscription and frees its resources. If Next is running, it returns immediately
// and frees them. Close is idempotent.
func (s *Subscription) Close() { s.life.end(event.ErrClosed, nil) }

// release frees all resources and removes s from the registry. It is called once.
func (s *Subscription) release() {
	s.producer().Close()
	s.stopWatching()
	s.registry.remove(s)
}
