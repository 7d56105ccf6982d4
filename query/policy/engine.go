package policy

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/write/retry"
)

// Engine binds policies. It remembers what it has bound until the catalog changes, or a table that
// the policies have read, or the time if they read it. It is safe for concurrent use.
type Engine struct {
	*shared
	changes *access.Pending // of the transaction that the engine is for, or nil
	past    *Past           // of Earlier; nil: subqueries read the present rows
	// owner is set by Through. Its roles choose the policies instead of the caller's.
	owner *identity.Caller

	isolation *isolation.Transaction // see Under

	complete    bool      // see Complete
	live        bool      // set by Among
	among       []expr.In // see Among
	amongDigest string
}

// shared is what an Engine has in common with those that In returns.
type shared struct {
	state    *materializer.Materializer
	log      *log.Log
	clock    clock.Clock
	retries  *retry.Queues // of Write
	results  sharedResults
	turns    sync.Map // see awaitTurn
	rowsRead atomic.Int64
	answers  atomic.Int64 // that lookups have cached

	mu      sync.RWMutex
	version uint64 // the general version of the catalog that what follows belongs to
	parsed  map[*rights.Policy]*parsed
	bound   map[boundKey]*Bound
	values  int         // in bound
	claims  *claimPaths // nil: not known yet
	scopes  map[scopeKey]string
}

// boundKey is what a Bound depends on, beside the catalog and the tables that were read.
type boundKey struct {
	table      log.TableID
	access     identity.Access
	name, role string
	foreign    bool
	claims     string
	session    identity.Session
	behalf     identity.Behalf
	maintains  bool
	rights     rights.Revision
	// of a limited token, which decides whether the caller counts as the owner of a table
	privileges identity.Access
	schemas    string
	owner      string // of the view through which the table is read
	complete   bool
	live       bool
	among      string
}

// These are the most Bounds that are remembered, and the most values in them. When there are more
// all are forgotten, which costs each caller one subquery.
const (
	maxBound       = 10_000
	maxBoundValues = 1_000_000
)

// maxBoundSettings is the size of the settings up to which a Bound, which may contain them, is cached.
const maxBoundSettings = 8 << 10

// New returns an engine over the tables of a server. l has their changes.
func New(m *materializer.Materializer, l *log.Log, c clock.Clock) *Engine {
	return &Engine{shared: &shared{state: m, log: l, clock: c, retries: retry.New()}}
}

// For returns what the policies of t leave to a caller. a is one of Select, Insert, Update and
// Delete. It is Update|Select or Delete|Select, and Insert|Select, if the statement has a WHERE,
// RETURNING or ON CONFLICT DO UPDATE that reads the rows too: then the policies for SELECT must hold
// as well, for the new rows too. Of Insert, Using is what existing rows must fulfil that stand in
// the way. The subqueries of policies need no grant, and see the rows that the caller sees. now is the
// result of now() in microseconds, or Present.
//
// The error is a *problem.Error if a policy cannot be evaluated any more.
func (e *Engine) For(ctx context.Context, caller identity.Caller, t *catalog.Table, a identity.Access, now int64) (Bound, error) {
	c := e.newestCatalog()
	if !authorize.For(c, e.subject(&caller)).HasPoliciesFor(t) {
		return Bound{}, nil
	}
	if now == Present {
		now = clock.Micros(e.clock)
	}
	key := boundKey{table: t.ID, access: a, name: caller.Name, role: caller.Login.Role, foreign: caller.Login.Foreign, claims: caller.Login.Claims}
	key.session, key.behalf, key.maintains = caller.Login.Session(), caller.Behalf, caller.Maintains
	key.complete, key.live, key.among, key.rights = e.complete, e.live, e.amongDigest, c.Rights().RevisionOf(&caller)
	if e.owner != nil {
		key.owner = e.owner.Name
	}
	if s := caller.Login.Scope; s != nil {
		key.privileges, key.schemas = s.Access, strings.Join(s.Schemas, "\x00")
	}
	if e.changes != nil && e.isolation != nil {
		return e.inSnapshot(ctx, caller, t, key, now)
	}
	if e.changes != nil {
		return e.inTransaction(ctx, caller, t, key, now)
	}
	if e.live {
		release, err := e.awaitTurn(ctx, key)
		if err != nil {
			return Bound{}, err
		}
		defer release()
	}
	old := e.remembered(c.GeneralVersion(), key)
	if old != nil && old.holdsAt(now) && e.Current(old) && !e.readsCommitting(old) {
		return *old, nil
	}
	mine := caller // which stays on the heap, while most calls end above
	b, err := e.bind(ctx, &mine, t.ID, a, now, old)
	if err != nil {
		return Bound{}, err
	}
	if caller.Login.Settings.Size() > maxBoundSettings {
		return *b, nil
	}
	e.remember(c.GeneralVersion(), key, b)
	if e.complete && !e.live && b.values <= maxEager { // a short list is better than a lookup
		key.complete = false
		e.remember(c.GeneralVersion(), key, b)
	}
	return *b, nil
}

// RowsRead returns the number of rows that subqueries have read from their tables.
func (e *Engine) RowsRead() int64 { return e.rowsRead.Load() }

// Through returns the engine for the tables that a view reads. As in PostgreSQL, its For applies the
// policies of the view's owner, also in subqueries, and evaluates them with the caller's identity.
func (e *Engine) Through(v *catalog.StoredView) *Engine {
	next := *e
	next.owner = new(authorize.PolicySubject(e.newestCatalog(), v))
	return &next
}

// subject returns the caller whose roles decide which policies apply.
func (e *Engine) subject(caller *identity.Caller) identity.Caller {
	if e.owner != nil {
		return *e.owner
	}
	return *caller
}

// Current reports whether the tables that b was made from have not changed since. Who reads rows
// after For, and finds b current after that, has read them as if all had happened at one moment.
func (e *Engine) Current(b *Bound) bool {
	for _, s := range b.Sets {
		for i, end := range s.ends {
			if now, err := e.state.VisibleEnd(log.Partition{Table: s.Table.ID, ID: log.PartitionID(i)}); err != nil || now != end {
				return false
			}
		}
	}
	return true
}

func (e *Engine) remembered(version uint64, key boundKey) *Bound {
	e.mu.RLock()
	defer e.mu.RUnlock()
	if e.version != version {
		return nil
	}
	return e.bound[key]
}

func (e *Engine) remember(version uint64, key boundKey, b *Bound) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.begin(version)
	if e.version != version {
		return
	}
	if old := e.bound[key]; old != nil {
		e.values -= old.values
	}
	if len(e.bound) >= maxBound || e.values+b.values > maxBoundValues {
		clear(e.bound)
		e.values = 0
	}
	e.bound[key] = b
	e.values += b.values
}

// forget empties the cache of Bounds.
func (e *shared) forget() {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.bound)
	e.values = 0
}

// begin forgets what belongs to an older catalog. The caller holds mu.
func (e *Engine) begin(version uint64) {
	if version > e.version || e.bound == nil {
		e.version, e.parsed, e.bound, e.values = version, map[*rights.Policy]*parsed{}, map[boundKey]*Bound{}, 0
		e.claims, e.scopes = nil, map[scopeKey]string{}
	}
}
