// Package sessions keeps SQL sessions for protocols in which a session is not a connection. It finds
// a session by its ID, expires it, and ensures that a retried request does not run twice.
package sessions

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/share"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/idempotency"
	"kalamlog.dev/kalam/query"
)

// Limits bounds the sessions of a node. A zero field selects the default.
type Limits struct {
	PerUser int           // default 1,000, or the engine's limit of transactions if that is higher
	Idle    time.Duration // after which a session without an open transaction is closed; default 1 hour
}

// Registry holds the sessions of a node. It is safe for concurrent use.
type Registry struct {
	engine  *query.Engine
	callers *callers.Watcher
	limits  Limits

	mu     sync.Mutex
	byID   map[string]*Session
	byKey  map[opening]*Session
	counts map[share.User]int
	closed bool
}

// opening identifies the request that has opened a session.
type opening struct {
	user       share.User
	key        string
	connection context.Context //nolint:containedctx // only compared
}

// New returns an empty Registry.
func New(e *query.Engine, w *callers.Watcher, l Limits) *Registry {
	l.PerUser, l.Idle = cmp.Or(l.PerUser, max(1000, e.MaxTransactions)), cmp.Or(l.Idle, time.Hour)
	return &Registry{engine: e, callers: w, limits: l, byID: map[string]*Session{}, byKey: map[opening]*Session{}, counts: map[share.User]int{}}
}

var errUnknown = problem.New(problem.UnknownSession, "the session does not exist on this node, and any transaction that it had is lost").
	WithHint("it was closed, has expired, or belongs to another node or to other credentials; open a new one")

// Open returns the ID of a new session for the caller in ctx, or of the session that a request with
// the same idempotency key has opened. The session ends with connection, which may be nil.
func (r *Registry) Open(ctx, connection context.Context, key string) (string, error) {
	o := r.ownerOf(ctx)
	counted := o.Caller
	counted.Admin = false // administrators are counted separately too
	by := opening{share.UserOf(&counted), key, connection}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch s := r.byKey[by]; {
	case r.closed:
		return "", problem.New(problem.ShuttingDown, "the server is shutting down")
	case key != "" && s != nil && s.owner.is(o):
		return s.id, nil
	case r.counts[by.user] >= r.limits.PerUser:
		return "", problem.New(problem.RateLimited, "%s already has %d sessions on this node", o.Describe(), r.limits.PerUser).
			WithHint("close those that are no longer needed").RetryIn(time.Second)
	}
	s := &Session{registry: r, id: rand.Text(), owner: o, opened: by, sql: r.engine.OpenSession(), turn: make(chan struct{}, 1)}
	s.watch(context.WithoutCancel(ctx), connection)
	r.byID[s.id], r.byKey[by] = s, s
	r.counts[by.user]++
	return s.id, nil
}

// Find returns a session of the caller in ctx.
func (r *Registry) Find(ctx context.Context, id string) (*Session, error) {
	r.mu.Lock()
	s := r.byID[id]
	r.mu.Unlock()
	if s == nil || !s.owner.is(r.ownerOf(ctx)) {
		return nil, errUnknown
	}
	return s, nil
}

func (r *Registry) remove(s *Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byID[s.id] == nil {
		return
	}
	if delete(r.byID, s.id); r.byKey[s.opened] == s {
		delete(r.byKey, s.opened)
	}
	if r.counts[s.opened.user]--; r.counts[s.opened.user] == 0 {
		delete(r.counts, s.opened.user)
	}
}

// Close closes all sessions, and refuses new ones.
func (r *Registry) Close(ctx context.Context) {
	r.mu.Lock()
	r.closed = true
	all := slices.Collect(maps.Values(r.byID))
	r.mu.Unlock()
	var closing sync.WaitGroup
	for _, s := range all {
		closing.Go(func() { s.Close(ctx) })
	}
	closing.Wait()
}

// owner is a user with the scope of their credentials. A renewed token has the same owner.
type owner struct {
	identity.Caller
	claims string
}

func (r *Registry) ownerOf(ctx context.Context) *owner {
	o := new(owner)
	if o.Caller, _ = identity.FromContext(ctx); o.Login.Foreign {
		o.claims = r.engine.Policies().KeyScope(&o.Caller, "", "")
	}
	return o
}

func (o *owner) is(other *owner) bool {
	a, b := &o.Login, &other.Login
	sameAccount := a.Since == b.Since && a.Epoch == b.Epoch || o.Name == identity.Root.Name
	return o.Name == other.Name && a.Foreign == b.Foreign && sameAccount && a.Token == b.Token &&
		reflect.DeepEqual(a.Scope, b.Scope) && idempotency.SameKeyScope(o.claims, other.claims)
}
