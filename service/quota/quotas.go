package quota

import (
	"strconv"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/rights"
)

// Options of New. Limits of a role go before those here; a limit of 0 is none.
type Options struct {
	Clock   clock.Clock           // required
	Rights  func() *rights.Rights // required
	User    rights.Limits         // of each user
	Address rights.Limits         // of each address from which callers come who have not signed in
	Total   rights.Limits         // of each address, whoever the callers are

	DefaultRates func() rights.ByteRates // of each user and each such address; required for byte rates
}

// Quotas counts what callers take. It is safe for concurrent use.
type Quotas struct {
	Options
	mu     sync.RWMutex
	meters map[key]*meter
	kept   int // the number of meters after the last call of forget
}

// key says whom a meter is for.
type key struct {
	kind kind
	name string
}

type kind uint8

const (
	userKind    kind = iota
	foreignKind      // a user of somebody else
	nobodyKind       // an address without signing in
	tokenKind        // an API token, with all that was made with it
	addressKind      // an address, whoever the callers are
)

// New returns Quotas that have counted nothing yet.
func New(o Options) *Quotas { return &Quotas{Options: o, meters: make(map[key]*meter)} }

// Of returns the limits of a caller: those of its role, and the server's where the role has none,
// but no more than its token may. Whoever is root because nobody signs in has none.
func (q *Quotas) Of(c *identity.Caller) rights.Limits {
	return q.own(c).Within(q.Rights().TokenLimits(c))
}

func (q *Quotas) own(c *identity.Caller) rights.Limits {
	if c.Login.Open && !c.Login.Foreign {
		return rights.Limits{}
	}
	all := &q.User
	if isNobody(c) {
		all = &q.Address
	}
	return q.Rights().LimitsOf(c).Or(*all)
}

func isNobody(c *identity.Caller) bool { return c.Name == "" || c.Name == rights.Anonymous }

// share is a limit that a caller has together with others.
type share struct {
	kind kind
	most int
}

// shares returns the limits that count for a caller, the widest one first: whoever sends too much
// from an address or with a token takes nothing of what the user has elsewhere.
func (q *Quotas) shares(c *identity.Caller, of func(rights.Limits) int) [3]share {
	own, token := q.own(c), q.Rights().TokenLimits(c)
	s := [3]share{{addressKind, of(q.Total)}, {tokenKind, of(token)}, {userKind, of(own)}}
	if c.Login.Address == "" { // the server's own work, or a program that has the server within it
		s[0].most = 0
	}
	if isNobody(c) {
		s[2].kind = nobodyKind
	} else if c.Login.Foreign {
		s[2].kind = foreignKind
	}
	return s
}

func requests(l rights.Limits) int    { return l.Requests }
func connections(l rights.Limits) int { return l.Connections }
func liveQueries(l rights.Limits) int { return l.LiveQueries }

// Request counts a request. The error says when the next one may come.
func (q *Quotas) Request(c *identity.Caller) error {
	for _, s := range q.shares(c, requests) {
		if s.most <= 0 {
			continue
		}
		if wait := q.meter(c, s.kind).request(q.Clock.Now().UnixNano(), int64(s.most)); wait > 0 {
			return refused(c, s, "requests", "a second").RetryIn(wait)
		}
	}
	return nil
}

// Wait counts a request that is answered in any case, and returns how long the client should wait
// before the next one.
func (q *Quotas) Wait(c *identity.Caller) (wait time.Duration) {
	for _, s := range q.shares(c, requests) {
		if s.most > 0 {
			wait = max(wait, q.meter(c, s.kind).owe(q.Clock.Now().UnixNano(), int64(s.most)))
		}
	}
	return wait
}

// Connect counts a connection that stays, until release is called.
func (q *Quotas) Connect(c *identity.Caller) (release func(), err error) {
	return q.hold(c, connections, "connections", func(m *meter) *int { return &m.connections })
}

// Live counts a live query, until release is called.
func (q *Quotas) Live(c *identity.Caller) (release func(), err error) {
	return q.hold(c, liveQueries, "live queries", func(m *meter) *int { return &m.live })
}

// retryHeld is when a client may try again that has too much open.
const retryHeld = 5 * time.Second

func (q *Quotas) hold(c *identity.Caller, limit func(rights.Limits) int, what string, of func(*meter) *int) (release func(), err error) {
	var held []*meter
	release = sync.OnceFunc(func() {
		for _, m := range held {
			m.add(of, -1, 0)
		}
	})
	for _, s := range q.shares(c, limit) {
		if s.most <= 0 && s.kind != userKind && s.kind != foreignKind { // a role can get a limit later
			continue
		}
		m := q.meter(c, s.kind)
		if !m.add(of, 1, s.most) {
			release()
			return nil, refused(c, s, what, "at a time").RetryIn(retryHeld)
		}
		held = append(held, m)
	}
	return release, nil
}

func refused(c *identity.Caller, s share, what, per string) *problem.Error {
	who, hint := c.Describe(), "wait, or ask an administrator for more: ALTER USER ... SET (...), or the settings limits.user_..."
	switch s.kind {
	case nobodyKind:
		who, hint = "an address without signing in", "wait, or sign in; the settings limits.address_... say how many there may be"
	case addressKind:
		who, hint = "an address", "wait; the settings limits.address_total_... say how many there may be for all users there together"
	case tokenKind:
		who, hint = "the token "+strconv.Quote(c.Login.Token), "wait, or make a token with other limits: CREATE TOKEN ... WITH (...)"
	case userKind, foreignKind:
	}
	return problem.New(problem.RateLimited, "too many %s: %s may have %d %s", what, who, s.most, per).WithHint("%s", hint)
}

// mostMeters is how many callers are counted before those are forgotten that use nothing.
const mostMeters = 100_000

// meter returns what counts for a caller and all who share a limit of the kind with it.
func (q *Quotas) meter(c *identity.Caller, of kind) *meter {
	k := key{of, c.Name}
	switch of {
	case nobodyKind, addressKind:
		k.name = remote.Network(c.Login.Address)
	case tokenKind:
		k.name = c.Login.Token
	case userKind, foreignKind:
	}
	q.mu.RLock()
	m := q.meters[k]
	q.mu.RUnlock()
	if m != nil {
		return m
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if m = q.meters[k]; m == nil {
		if len(q.meters) >= max(mostMeters, q.kept+mostMeters/4) { // held meters must not cause a scan for each new caller
			q.forget()
			q.kept = len(q.meters)
		}
		m = &meter{}
		q.meters[k] = m
	}
	return m
}

// forget removes the meters of callers who hold nothing and have sent nothing for a second. If there
// are hardly any, somebody has very many addresses, and all begin anew but those who hold something.
func (q *Quotas) forget() {
	now := q.Clock.Now().UnixNano()
	for _, idle := range []bool{true, false} {
		for k, m := range q.meters {
			if !m.isHeld() && (!idle || m.next.Load() < now) {
				delete(q.meters, k)
			}
		}
		if len(q.meters) < mostMeters*3/4 {
			return
		}
	}
}
