package subscribe

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/policy"
)

// Registry starts, finds and ends subscriptions. It is safe for concurrent use.
type Registry struct {
	options Options
	metrics *metrics
	store   *store // nil: live queries are not stored
	queries queryCache
	callers *callers.Watcher
	// policies determines which rows callers may see.
	policies *policy.Engine
	alarms   alarms
	batches  sync.Pool      // of *batch
	backlog  atomic.Int64   // size of all messages that some receiver has not released
	pinning  sync.RWMutex   // see pin.set
	open     sync.WaitGroup // one for each open subscription and each feed

	mu struct {
		sync.Mutex
		closed        bool
		subscriptions map[string]*Subscription
		feeds         map[log.TableID]*feed
		results       map[*liveQuery]*sharedResult
		idle          []*sharedResult // results without subscribers, oldest first
	}
}

// New returns a Registry without subscriptions. The log must be open. Call Close to release it.
func New(o Options) *Registry {
	o = o.withDefaults()
	r := &Registry{options: o, callers: callers.New(o.Materializer, o.Clock), policies: policy.New(o.Materializer, o.Log, o.Clock).Complete()}
	r.queries.cluster = o.Cluster
	r.metrics = newMetrics(o.Registerer, func() float64 { return float64(r.backlog.Load()) })
	r.mu.subscriptions, r.mu.feeds = make(map[string]*Subscription), make(map[log.TableID]*feed)
	r.mu.results = make(map[*liveQuery]*sharedResult)
	if o.Writer != nil {
		r.store = newStore(r)
	}
	o.Materializer.OnCatalogChange(r.followCatalog)
	o.Log.OnIsolated(r.dismissAll)
	return r
}

// Callers returns the watcher that ends a subscription when its caller is no longer authorized. It
// also watches a connection that is the caller of several subscriptions.
func (r *Registry) Callers() *callers.Watcher { return r.callers }

// Subscribe starts a live query. Every write that is acknowledged after Subscribe returns is sent.
// The caller's identity is in ctx. The subscription ends when ctx ends or the caller is no longer
// authorized. A query that cannot be evaluated live is rejected with a *problem.Error. The
// subscription holds resources until it is closed or ctx is done.
func (r *Registry) Subscribe(ctx context.Context, q Request) (*Subscription, error) {
	s, err := r.subscribe(ctx, q)
	for attempt := 1; err != nil && attempt < maxAttempts; attempt++ {
		if !errors.Is(err, errConflict) && !errors.Is(err, errAltered) && (attempt > 1 || !r.options.Materializer.CatchUp(ctx, r.options.Log, err)) {
			break
		}
		s, err = r.subscribe(ctx, q)
	}
	if err != nil {
		r.metrics.errors.Inc()
	}
	return s, conflictProblem(err, q.Name)
}

// maxAttempts limits the attempts of a request when the same stored query is changed concurrently.
const maxAttempts = 5

func (r *Registry) subscribe(ctx context.Context, q Request) (*Subscription, error) {
	caller, ok := identity.FromContext(ctx)
	if !ok || caller.Name == "" { // an empty owner would select all rows
		return nil, problem.New(problem.Forbidden, "the request has no user")
	}
	if err := q.check(); err != nil {
		return nil, err
	}
	if why := r.options.Log.Isolated(); why != nil {
		return nil, why
	}
	row, err := r.store.resolve(&q, caller)
	if err != nil {
		return nil, err
	}
	q.prepareMarks()
	statement, err := r.queries.parse(q.SQL)
	if err != nil {
		return nil, err
	}
	if err := r.reach(ctx, &q); err != nil {
		return nil, err
	}
	if err := r.options.Materializer.AwaitAccess(ctx, r.options.Log, &caller); err != nil {
		return nil, err
	}
	find := func(c *catalog.Catalog) (*catalog.Table, error) {
		return liveTable(c, caller, cmp.Or(statement.From.Table.Namespace, q.Namespace, catalog.DefaultNamespace), statement.From.Table.Name)
	}
	if t, err := find(r.options.Materializer.Catalog()); err == nil {
		if err := r.options.Materializer.AwaitView(ctx, t); err != nil {
			return nil, err
		}
	}
	if err := r.resolveStart(ctx, &q, find); err != nil {
		return nil, err
	}
	r.store.takeOver(&q, row)
	s := &Subscription{id: cmp.Or(q.key, rand.Text()), registry: r, request: q, statement: statement, owner: caller.Name, resumed: q.From != nil}
	s.mu.mark = q.mark
	s.authorizedBy.Store(r.options.Materializer.Catalog().Rights())
	s.done, s.wakeup = make(chan struct{}), make(chan struct{}, 1)
	if err := r.openVisibility(ctx, s, caller, find); err != nil {
		return nil, err
	}
	s.compile = func(t *catalog.Table) (*liveQuery, error) {
		return r.queries.compile(&s.request, statement, t, s.visibility.Load().visibility)
	}
	compile := func(c *catalog.Catalog) (*liveQuery, error) {
		table, err := find(c)
		if err != nil {
			return nil, err
		}
		if table.ID != s.visibility.Load().tables[0].ID {
			return nil, errAltered // another table has taken the name since openVisibility
		}
		return s.compile(table)
	}
	if err := s.authorizeStart(caller, s.visibility.Load().tables[0]); err != nil {
		s.closeAll()
		return nil, err
	}
	if hasResult(statement.Relational) {
		err = s.startResult(s.request, compile)
	} else {
		err = s.start(ctx, s.request, compile)
	}
	if err == nil {
		s.resume(ctx, row)
		err = s.checkResumed(ctx)
	}
	if err == nil {
		err = r.store.claim(ctx, s, row)
	}
	if err != nil {
		s.closeAll()
		return nil, err
	}
	if err := r.register(ctx, s); err != nil {
		return nil, err
	}
	// The catalog and the caller may have changed before s was registered.
	s.followCatalog(r.options.Materializer.Catalog())
	(*follower)(s).CallerChanged(s.caller.Ended())
	return s, nil
}

// openVisibility determines which rows of its table the caller of a new subscription may see.
func (r *Registry) openVisibility(ctx context.Context, s *Subscription, caller identity.Caller, find func(*catalog.Catalog) (*catalog.Table, error)) error {
	t, err := find(r.options.Materializer.Catalog())
	if err != nil {
		return err
	}
	vs, err := r.evaluateVisibility(ctx, caller, t, &s.request, s.statement, nil, s.alarm)
	s.visibility.Store(vs)
	return err
}

// register adds s to the open subscriptions and ends the one that had the same ID. If the registry
// is closed, it releases the resources of s.
func (r *Registry) register(ctx context.Context, s *Subscription) error {
	before, err := r.add(ctx, s)
	if err != nil {
		s.closeAll()
		return err
	}
	if before != nil {
		before.endWithNotice(resumedElsewhere(s.ID()))
	}
	return nil
}

// add adds s and returns the subscription that previously had its ID.
func (r *Registry) add(ctx context.Context, s *Subscription) (before *Subscription, err error) {
	s.mu.Lock() // held until stopWatching is set, because ctx may already be done
	defer s.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.closed {
		return nil, shuttingDown()
	}
	if why := r.options.Log.Isolated(); why != nil { // dismissAll may have run since the request began
		return nil, why
	}
	before = r.mu.subscriptions[s.id]
	r.mu.subscriptions[s.id] = s
	r.open.Add(1)
	r.metrics.active.Inc()
	s.markDirty()
	s.stopWatching = context.AfterFunc(ctx, func() { s.end(context.Cause(ctx), nil) })
	s.followCaller(ctx)
	return before, nil
}

// find returns the open subscription with the given ID, or nil.
func (r *Registry) find(id string) *Subscription {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.subscriptions[id]
}

// all returns the open subscriptions for which keep returns true.
func (r *Registry) all(keep func(*Subscription) bool) []*Subscription {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []*Subscription
	for _, s := range r.mu.subscriptions {
		if keep(s) {
			out = append(out, s)
		}
	}
	return out
}

// remove removes s, which has freed its resources.
func (r *Registry) remove(s *Subscription) {
	r.mu.Lock()
	last := r.mu.subscriptions[s.id] == s
	if last {
		delete(r.mu.subscriptions, s.id)
	}
	r.mu.Unlock()
	if last {
		r.store.subscriptionEnded(s)
	}
	r.metrics.active.Dec()
	r.open.Done()
}

// followCatalog notifies all subscriptions that the catalog has changed.
func (r *Registry) followCatalog(c *catalog.Catalog) {
	r.mu.Lock()
	r.dropIdleResultsLocked(c)
	r.mu.Unlock()
	for _, s := range r.all(func(*Subscription) bool { return true }) {
		s.followCatalog(c)
	}
}

// followCatalog ends s if its table was dropped. If the table was altered or replaced, it makes s
// re-evaluate its visibility.
func (s *Subscription) followCatalog(c *catalog.Catalog) {
	switch table, vs := s.currentTable(), s.visibility.Load(); {
	case s.isReplaced(c, table):
		s.alarm()
	case c.TableByID(table) == nil:
		s.endDropped()
	case vs != nil && vs.isAltered(c):
		s.alarm()
	}
}

// Kill ends the subscription with the given ID and notifies its subscriber. It fails with
// problem.UnknownLiveQuery if there is none.
func (r *Registry) Kill(id string) error {
	if !r.kill(id) {
		return problem.New(problem.UnknownLiveQuery, "no live query %q is open", id)
	}
	return nil
}

func (r *Registry) kill(id string) bool {
	s := r.find(id)
	if s == nil {
		return false
	}
	s.endWithNotice(problem.New(problem.Cancelled, "live query %s was killed", s.ID()))
	return true
}

// Close ends all subscriptions and waits until their resources are released. It is idempotent.
func (r *Registry) Close() error {
	r.mu.Lock()
	r.mu.closed = true
	r.mu.Unlock()
	r.store.close()
	for _, s := range r.all(func(*Subscription) bool { return true }) {
		s.end(shuttingDown(), nil)
	}
	r.open.Wait()
	r.alarms.running.Wait()
	r.callers.Close()
	return nil
}

func shuttingDown() *problem.Error {
	return problem.New(problem.ShuttingDown, "the server is shutting down").WithHint("reconnect with the last id")
}

var errClosed = errors.New("subscribe: subscription is closed")

// asProblem returns the error that the subscriber receives for err. Internal errors are logged, and
// are sent without their text.
func (r *Registry) asProblem(s *Subscription, err error) *problem.Error {
	if p := problem.As(err); p != nil {
		return p
	}
	r.options.Logger.Error("live query failed", "id", s.id, "table", s.tableName, "err", err)
	return problem.New(problem.Internal, "the live query failed").Because(err)
}

// getBatch returns an empty batch. putBatch makes it available for reuse, unless it has grown
// large.
func (r *Registry) getBatch() *batch {
	if b, ok := r.batches.Get().(*batch); ok {
		return b
	}
	return new(batch)
}

func (r *Registry) putBatch(b *batch) {
	if b == nil || b.memory() > r.options.BufferBytes {
		return
	}
	b.reset()
	r.batches.Put(b)
}
