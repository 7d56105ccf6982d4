// Package rerun keeps any deterministic SELECT live. It runs the query as the subscriber, watches what
// the execution has read, and runs it again when that changes. Subscribers receive the differences.
// ../DESIGN.md has the details.
package rerun

import (
	"container/list"
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/watch"
)

// Evaluator is query.Engine.Evaluate.
type Evaluator func(context.Context, *read.LiveQuery, identity.Caller, read.Moment, result.Sink) (read.Evaluation, error)

// Comparer is query.Engine.Agree.
type Comparer func(context.Context, *read.LiveQuery, identity.Caller, *read.Verdicts) (read.Evaluation, error)

// Options configures Queries. Only Agree, Registerer and Memory may be zero.
type Options struct {
	Log          *changelog.Log
	Materializer *materializer.Materializer
	Watches      *watch.Hub
	Evaluate     Evaluator
	Agree        Comparer // nil: callers share no executions
	Registerer   prometheus.Registerer
	Memory       *admission.MemoryBudget
	ResultBytes  int                  // memory limit of one result
	UserCores    float64              // processor time of one user, as a number of cores
	Progress     func() time.Duration // interval of Progress events
}

// Queries holds the queries of a node. It is safe for concurrent use.
type Queries struct {
	options   Options
	snapshots snapshots
	jobs      sync.WaitGroup

	runs                   *prometheus.CounterVec
	cost, delay, adoptions prometheus.Counter

	mu        sync.Mutex
	queries   map[queryKey]*query
	crowds    map[statementKey]*crowd
	users     map[userKey]*user
	idle      list.List // of the queries without references, oldest first
	idleBytes int
	sweeper   *time.Timer // nil unless a sweep is due
}

// userKey identifies a user.
type userKey struct {
	name    string
	foreign bool
	network string // only in Queries.users, for callers who have not signed in
}

// callerKey holds all properties of a caller on which a result can depend.
type callerKey struct {
	userKey
	admin, allRows      bool
	role, claims, scope string
	session             identity.Session
}

func keyOf(c *identity.Caller) callerKey {
	k := callerKey{userKey{name: c.Name, foreign: c.Login.Foreign}, c.Admin, c.AllRows, c.Login.Role, c.Login.Claims, "", c.Login.Session()}
	if s := c.Login.Scope; s != nil {
		k.scope = fmt.Sprintf("%q %d", s.Schemas, s.Access)
	}
	return k
}

// statementKey identifies what a subscriber has requested.
type statementKey struct {
	sql, namespace, params, zone string
	translated                   bool
}

// queryKey is equal for the subscribers that always have the same result.
type queryKey struct {
	callerKey
	statementKey
}

// New returns an empty Queries, which must be closed.
func New(o Options) *Queries {
	f := metric.New(o.Registerer, "kalam_subscribe_")
	return &Queries{
		options: o, snapshots: snapshots{state: o.Materializer},
		queries: map[queryKey]*query{}, crowds: map[statementKey]*crowd{}, users: map[userKey]*user{},
		runs:      f.Counters("reruns_total", "Executions of live queries that are not maintained incrementally.", "path"),
		adoptions: f.Counter("rerun_shared_total", "Results of such queries that were taken from the execution of another user."),
		cost:      f.Counter("rerun_seconds_total", "Processor time charged for those executions."),
		delay:     f.Counter("rerun_delay_seconds_total", "Time that they have waited because of limits.user_live_cpu."),
	}
}

// Close releases all results. The readers must be closed.
func (qs *Queries) Close() {
	qs.jobs.Wait()
	qs.mu.Lock()
	qs.evictLocked(now().Add(time.Hour))
	if qs.sweeper != nil {
		qs.sweeper.Stop()
	}
	qs.mu.Unlock()
}

// acquire returns a reference to the query that a caller requests.
func (qs *Queries) acquire(r *read.LiveQuery, caller *identity.Caller) *query {
	key := queryKey{keyOf(caller), statementKey{r.Piece.Text(), r.Namespace, compiled.ParamsKey(r.Params), r.ViewZone, r.Translated}}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.queries[key]
	if q == nil {
		q = &query{node: qs, key: key, pace: budget{cores: qs.options.UserCores / 2}, turn: make(semaphore, 1), changed: make(chan struct{})}
		if q.crowd = qs.crowds[key.statementKey]; q.crowd == nil {
			q.crowd = &crowd{tags: make(map[log.Tag]int)}
		}
		qs.queries[key], qs.crowds[key.statementKey] = q, q.crowd
		q.crowd.queries++
	}
	qs.holdLocked(q)
	return q
}

// acquireUser returns a reference to the limits of a caller.
func (qs *Queries) acquireUser(c *identity.Caller) *user {
	key := keyOf(c).userKey
	if c.Login.Open && c.Name == rights.Root || c.Name == rights.Anonymous {
		key.network = remote.Network(c.Login.Address)
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	u, cores := qs.users[key], qs.options.UserCores
	if u == nil {
		u = &user{main: newLane(cores), express: newLane(cores / 2)}
		qs.users[key] = u
	}
	u.references++
	return u
}

func (qs *Queries) releaseUser(u *user) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	u.references--
	qs.scheduleSweepLocked()
}

// hold adds a reference to q.
func (qs *Queries) hold(q *query) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.holdLocked(q)
}

func (qs *Queries) holdLocked(q *query) {
	q.references++
	if q.idle != nil {
		qs.idle.Remove(q.idle)
		q.idle, qs.idleBytes = nil, qs.idleBytes-q.memory()
	}
}

// keepIdle is how long a query without subscribers is kept for clients that poll or reconnect.
const keepIdle = time.Minute

// release removes a reference to q.
func (qs *Queries) release(q *query) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q.references--
	if q.references > 0 {
		return
	}
	q.closeAccount()
	q.idle, q.idleSince, qs.idleBytes = qs.idle.PushBack(q), now(), qs.idleBytes+q.memory()
	qs.evictLocked(time.Time{})
	qs.scheduleSweepLocked()
}

func (qs *Queries) scheduleSweepLocked() {
	if qs.sweeper == nil {
		qs.sweeper = time.AfterFunc(keepIdle, qs.sweep)
	}
}

// sweep removes old idle queries, and the users who have neither executions nor debts.
func (qs *Queries) sweep() {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.evictLocked(now().Add(-keepIdle))
	maps.DeleteFunc(qs.users, func(_ userKey, u *user) bool { return u.references == 0 && u.main.debt(now().Add(-burst)) == 0 })
	qs.sweeper = nil
	if qs.idle.Len()+len(qs.users) > 0 {
		qs.scheduleSweepLocked()
	}
}

// evictLocked removes the queries that became idle before a time, and others while they take too much memory.
func (qs *Queries) evictLocked(before time.Time) {
	for qs.idle.Len() > 0 {
		q, _ := qs.idle.Front().Value.(*query)
		if !q.idleSince.Before(before) && qs.idleBytes <= 4*qs.options.ResultBytes {
			return
		}
		qs.holdLocked(q)
		delete(qs.queries, q.key)
		if v, _ := q.current(); v != nil {
			v.unwatch()
			q.crowd.retag(v.tag, 0)
		}
		q.leaveParty()
		if q.crowd.queries--; q.crowd.queries == 0 {
			delete(qs.crowds, q.key.statementKey)
		}
	}
}
