package subscribe

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/freshness"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/feed"
	"kalamlog.dev/kalam/subscribe/rerun"
	"kalamlog.dev/kalam/subscribe/scan"
	"kalamlog.dev/kalam/subscribe/shared"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/visibility"
	"kalamlog.dev/kalam/subscribe/watch"
)

// Registry starts, finds and ends subscriptions. It is safe for concurrent use.
type Registry struct {
	options    Options
	metrics    *metrics
	log        *changelog.Log
	batches    event.Pool
	queries    compiled.Cache
	scanner    *scan.Scanner
	feeds      *feed.Hub
	results    *shared.Results
	watches    *watch.Hub
	reruns     *rerun.Queries
	visibility *visibility.Evaluator
	store      *stored.Store  // nil: live queries are not stored
	open       sync.WaitGroup // one for each open subscription
	count      atomic.Int64   // likewise

	running    context.Context //nolint:containedctx // ends with Close
	stop       context.CancelFunc
	background sync.WaitGroup // the links and followPlacement

	mu struct {
		sync.Mutex
		closed        bool
		subscriptions map[string]*Subscription
	}
}

// New returns a Registry without subscriptions. The log must be open. Call Close to release it.
func New(o Options) *Registry {
	o = o.withDefaults()
	l, m := &changelog.Log{Log: o.Log, Archive: o.Archive}, o.Materializer
	r := &Registry{
		options: o, metrics: newMetrics(o.Registerer), log: l, watches: watch.NewHub(l),
		batches: event.Pool{BufferBytes: o.BufferBytes}, queries: compiled.Cache{Cluster: o.Cluster, Origin: o.Origin},
	}
	r.mu.subscriptions = make(map[string]*Subscription)
	r.scanner = &scan.Scanner{Log: l, Materializer: m, RowsRead: r.metrics.rowsRead, Select: o.Select, Slots: scan.NewSlots(o.Admission)}
	r.feeds = feed.NewHub(feed.Options{
		Log: l, Materializer: m, Logger: o.Logger, Batches: &r.batches, Events: r.metrics.events, Attached: r.metrics.attached,
		BufferBytes: o.BufferBytes, TotalBytes: o.TotalBytes, Progress: r.progressInterval,
	})
	metric.New(o.Registerer, "kalam_subscribe_").GaugeFunc("waiting_bytes", "Memory of events that subscribers have not taken yet, or are being sent.",
		func() float64 { return float64(r.feeds.Backlog()) })
	r.results = shared.New(shared.Options{
		Log: l, Materializer: m, Logger: o.Logger, Scanner: r.scanner, Watches: r.watches,
		BufferBytes: o.BufferBytes, ResultBytes: o.ResultBytes, Memory: o.Memory, Progress: r.progressInterval,
	})
	r.reruns = rerun.New(rerun.Options{
		Log: l, Materializer: m, Evaluate: o.Evaluate, Agree: o.Agree, Registerer: o.Registerer, Watches: r.watches,
		ResultBytes: o.ResultBytes, Memory: o.Memory, UserCores: o.UserCores, Progress: r.progressInterval,
	})
	r.visibility = &visibility.Evaluator{
		Log: l, Materializer: m, Callers: callers.New(m, o.Clock), Policies: policy.New(m, o.Log, o.Clock).Complete(), Feeds: r.feeds, Batches: &r.batches,
	}
	if o.Writer != nil {
		r.store = stored.Open(stored.Options{
			Log: o.Log, Materializer: m, Writer: o.Writer, Clock: o.Clock, Logger: o.Logger, Node: o.Node, Find: r.findEntry,
			Interval: o.StoreInterval, Timeout: o.StoreTimeout, ResumeWithin: o.ResumeWithin,
		})
	}
	r.running, r.stop = context.WithCancel(context.Background())
	if o.Proxy != nil {
		r.background.Go(r.followPlacement)
	}
	m.OnGeneralChange(r.followCatalog)
	o.Log.OnIsolated(r.dismissAll)
	return r
}

// Many subscriptions receive Progress less often.
const (
	subscriptionsPerInterval = 2500
	maxProgressFactor        = 24
)

// progressInterval returns the time between two Progress events of a subscription.
func (r *Registry) progressInterval() time.Duration {
	factor := float64(r.count.Load()) / subscriptionsPerInterval
	return time.Duration(float64(r.options.Progress) * min(max(factor, 1), maxProgressFactor))
}

// Callers returns the watcher that ends a subscription when its caller is no longer authorized. It
// also watches a connection that is the caller of several subscriptions.
func (r *Registry) Callers() *callers.Watcher { return r.visibility.Callers }

// Subscribe starts a live query. Every write that is acknowledged after Subscribe returns is sent.
// The caller's identity is in ctx. The subscription ends when ctx ends or the caller is no longer
// authorized. A query that cannot be evaluated live is rejected with a *problem.Error. The
// subscription holds resources until it is closed or ctx is done.
func (r *Registry) Subscribe(ctx context.Context, q Request) (*Subscription, error) {
	before := r.options.Materializer.Catalog().Version()
	s, err := r.subscribe(ctx, q)
	for attempt := 1; err != nil && attempt < stored.MaxAttempts; attempt++ {
		if !errors.Is(err, stored.ErrConflict) && !errors.Is(err, compiled.ErrAltered) && (attempt > 1 || !r.options.Materializer.CatchUp(ctx, r.log.Log, before, err)) {
			break
		}
		s, err = r.subscribe(ctx, q)
	}
	if err != nil {
		r.metrics.errors.Inc()
	}
	return s, conflictProblem(err, q.Name)
}

func (r *Registry) subscribe(ctx context.Context, q Request) (*Subscription, error) {
	caller, ok := identity.FromContext(ctx)
	if !ok || caller.Name == "" { // an empty owner would select all rows
		return nil, problem.New(problem.Forbidden, "the request has no user")
	}
	if err := q.check(); err != nil {
		return nil, err
	}
	if why := r.log.Isolated(); why != nil {
		return nil, why
	}
	row, err := r.resolve(ctx, &q, caller)
	if err != nil {
		return nil, err
	}
	if err := q.retranslate(ctx); err != nil {
		return nil, err
	}
	q.prepareMarks()
	if err := r.reach(ctx, &q); err != nil {
		return nil, err
	}
	s, mayChange, err := r.openProducer(ctx, q, caller, row)
	if err != nil {
		return nil, err
	}
	s.client = admission.ClientOf(ctx)
	if q.key != "" && !q.hosted {
		err = s.entry.Claim(ctx, stored.Claim{Row: row, Replace: q.Replace, MayChange: mayChange, MaxStored: q.MaxStored, Admin: caller.Admin})
	}
	var before *Subscription
	if err == nil {
		before, err = r.add(ctx, s)
	}
	if err != nil {
		s.producer().Close()
		return nil, err
	}
	if before != nil {
		before.life.Dismiss(resumedElsewhere(s.ID()))
	}
	s.producer().CatchUp()
	s.checkTranslation(r.options.Materializer.Catalog())
	s.followMarks()
	s.checkPlacement(0)
	return s, nil
}

// openProducer returns a subscription with the first kind of producer that can run q. mayChange is the result
// of takeOver.
func (r *Registry) openProducer(ctx context.Context, q Request, caller identity.Caller, row *stored.Row) (_ *Subscription, mayChange bool, _ error) {
	statement, err := r.prepare(ctx, &q, caller)
	if _, elsewhere := log.GroupsElsewhere(err); err != nil && !r.needsRerun(err) && (!elsewhere || !r.mayMove(&q)) {
		return nil, false, err
	}
	mayChange, conflict := r.takeOver(&q, row)
	if conflict != nil {
		return nil, false, conflict
	}
	s := r.newSubscription(ctx, q, caller.Name)
	if q.From == nil && !q.Snapshot {
		s.began = r.log.Position()
	}
	if err == nil {
		err = s.openTable(ctx, caller, statement, row)
	}
	if r.needsRerun(err) && (!errors.Is(err, visibility.ErrTimed) || q.checkRerun() == nil) {
		s = r.newSubscription(ctx, q, caller.Name)
		err = s.openRerun(ctx, caller)
	}
	if missing, elsewhere := log.GroupsElsewhere(err); elsewhere && r.mayMove(&q) {
		s = r.newSubscription(ctx, q, caller.Name)
		err = s.openRemote(ctx, caller, missing)
	}
	return s, mayChange, err
}

// prepare parses the text of a query on one table, waits for that table, and resolves q's start.
func (r *Registry) prepare(ctx context.Context, q *Request, caller identity.Caller) (*compiled.Statement, error) {
	if err := r.log.Placement().Require(q.Requires); err != nil {
		return nil, err
	}
	if err := parse.CheckOneTable(q.SQL); r.needsRerun(err) {
		return nil, err
	}
	statement, err := r.queries.Parse(q.SQL)
	if err != nil {
		return nil, err
	}
	statement.Params, statement.Coalesce = q.Params, q.Coalesce
	if err := r.options.Materializer.AwaitAccess(ctx, r.log.Log, &caller); err != nil {
		return nil, err
	}
	find := finder(caller, statement, q.Namespace)
	c := r.options.Materializer.Catalog()
	if t, err := find(c); err == nil {
		if err := freshness.Inspect(c, nil, caller, freshness.NameOf(t)).Err(); err != nil {
			return nil, err
		}
		if err := r.log.Placement().Require(log.GroupSet(0).With(r.log.TableGroup(t.ID))); err != nil {
			return nil, err
		}
		if err := r.options.Materializer.Readiness().AwaitView(ctx, t); err != nil {
			return nil, err
		}
	}
	return statement, r.resolveStart(ctx, q, find)
}

// add adds s and returns the subscription that previously had its ID.
func (r *Registry) add(ctx context.Context, s *Subscription) (before *Subscription, err error) {
	s.life.mu.Lock() // held until stopWatching is set, because ctx may already be done
	defer s.life.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.closed {
		return nil, event.ShuttingDown()
	}
	if why := r.log.Isolated(); why != nil { // dismissAll may have run since the request began
		return nil, why
	}
	before = r.mu.subscriptions[s.key]
	r.mu.subscriptions[s.key] = s
	r.open.Add(1)
	r.count.Add(1)
	r.metrics.active.Inc()
	s.entry.Save()
	s.stopWatching = context.AfterFunc(ctx, func() { s.life.end(context.Cause(ctx), nil) })
	s.producer().FollowCaller(ctx)
	return before, nil
}

// find returns the open subscription with the given ID, or nil.
func (r *Registry) find(id string) *Subscription {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.subscriptions[id]
}

func (r *Registry) findEntry(id string) *stored.Entry {
	if s := r.find(id); s != nil {
		return s.entry
	}
	return nil
}

// all returns the open subscriptions.
func (r *Registry) all() []*Subscription {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.mu.subscriptions))
}

// remove removes s, which has freed its resources.
func (r *Registry) remove(s *Subscription) {
	r.mu.Lock()
	last := r.mu.subscriptions[s.key] == s
	if last {
		delete(r.mu.subscriptions, s.key)
	}
	r.mu.Unlock()
	if last {
		s.entry.End()
	}
	r.metrics.active.Dec()
	r.count.Add(-1)
	r.open.Done()
}

// followCatalog notifies all subscriptions that the catalog has changed.
func (r *Registry) followCatalog(c *catalog.Catalog) {
	all := r.all()
	for _, s := range all { // an outdated translation must not produce the rows of a reset
		s.checkTranslation(c)
	}
	r.results.FollowCatalog(c)
	for _, s := range all {
		s.producer().FollowCatalog(c)
		s.followMarks()
	}
}

// dismissAll ends all subscriptions of an isolated node, so that their subscribers resume on a node
// that receives changes.
func (r *Registry) dismissAll(why *problem.Error) {
	for _, s := range r.all() {
		s.life.Dismiss(why)
	}
}

// Renew replaces the credentials of the subscription with the given ID with those in ctx. They must
// belong to the same user.
func (r *Registry) Renew(ctx context.Context, id string) error {
	caller, ok := identity.FromContext(ctx)
	if !ok {
		return problem.New(problem.Forbidden, "the request has no caller")
	}
	s := cmp.Or(r.find(livequery.Key(caller.Name, id)), r.find(id))
	if s == nil || s.entry.Owner != caller.Name {
		return problem.New(problem.UnknownLiveQuery, "no live query %q is open", id).WithHint("subscribe again, after the last event's id")
	}
	return s.producer().Caller().Renew(caller)
}

// Kill ends the subscription with the given ID and notifies its subscriber. It fails with
// problem.UnknownLiveQuery if there is none.
func (r *Registry) Kill(id string) error {
	s := r.find(id)
	if s == nil {
		return problem.New(problem.UnknownLiveQuery, "no live query %q is open", id)
	}
	s.entry.Kill()
	return nil
}

// Close ends all subscriptions and waits until their resources are released. It is idempotent.
func (r *Registry) Close() error {
	r.mu.Lock()
	r.mu.closed = true
	r.mu.Unlock()
	r.store.Close()
	for _, s := range r.all() {
		s.life.end(event.ShuttingDown(), nil)
	}
	r.stop()
	r.open.Wait()
	r.background.Wait()
	r.reruns.Close()
	r.watches.Wait()
	r.feeds.Close()
	r.visibility.Wait()
	r.visibility.Callers.Close()
	return nil
}

// asProblem returns the error that the subscriber receives for err. Internal errors are logged, and
// are sent without their text.
func (r *Registry) asProblem(s *Subscription, err error) *problem.Error {
	if p := problem.As(err); p != nil {
		return p
	}
	r.options.Logger.Error("live query failed", "id", s.entry.Key, "err", err)
	return problem.New(problem.Internal, "the live query failed").Because(err)
}
