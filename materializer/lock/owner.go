package lock

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

const (
	maxBytes     = 64 << 20 // of the locks of an owner
	requestBytes = 2 << 20  // of the claims of a request
	claimBytes   = 128      // of a lock, without its key
)

// Owner holds locks. It is not safe for concurrent use.
type Owner struct {
	Admin bool // all requests are as if made WithPriority

	identity Identity
	manager  *Manager
	held     map[mutation.Address]Mode
	undo     []replaced
	bytes    int
	requests int // the mark of the next request
	lost     bool

	stakes  map[log.GroupID]*stake // by the group of the server
	homes   log.GroupSet           // of all its claims
	central bool                   // see Request.Central

	compactBytes int            // on the leader
	yields       bool           // of the current request
	recent       map[Claim]bool // some of the compact locks
}

// stake is what an owner knows of its locks at one server.
type stake struct {
	last    int // the mark of the latest request
	granted int // 1 more than the mark of the oldest lock, or 0

	// The latest grant of another node has reported the epoch.
	epoch  string
	leader log.Leader
	asked  time.Time
}

// replaced is the mode that an owner held before the request with a mark.
type replaced struct {
	Claim
	mark int
}

// NewOwner returns an owner without locks. The caller must call Release.
func (m *Manager) NewOwner(user string, kind Kind) *Owner {
	id := rand.Int64N(1 << 53)
	return &Owner{identity: Identity{ID: id, Node: m.options.Load().Log.Node(), User: user, Kind: kind}, manager: m, held: map[mutation.Address]Mode{}, stakes: map[log.GroupID]*stake{}}
}

// ID identifies the owner in the results of Manager.Waits.
func (o *Owner) ID() int64 { return o.identity.ID }

// Memory estimates the bytes that the locks occupy on this node and on the leader. The owner's own
// records do not shrink before Release.
func (o *Owner) Memory() int {
	const record = 160
	return o.bytes + o.compactBytes + (cap(o.undo)+len(o.recent))*record
}

// Holds reports whether the owner has a lock that satisfies c.
func (o *Owner) Holds(c Claim) bool { return o.held[c.Address].includes(c.Mode) }

// Missing returns the claims that the owner does not hold, without repetitions.
func (o *Owner) Missing(claims []Claim) (missing []Claim) {
	seen := map[mutation.Address]Mode{}
	for _, c := range claims {
		if !o.Holds(c) && !seen[c.Address].includes(c.Mode) {
			seen[c.Address], missing = c.Mode, append(missing, c)
		}
	}
	return missing
}

// Acquire waits for locks, and until this node has applied the writes of their former holders. If
// ctx ends first, it returns its cause.
func (o *Owner) Acquire(ctx context.Context, claims ...Claim) error {
	return o.take(ctx, opAcquire, claims)
}

type timeoutKey struct{}

// WithTimeout returns a context in which a longer wait for a lock fails with LockNotAvailable. A
// limit of 0 is none.
func WithTimeout(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, timeoutKey{}, limit)
}

// WithinTimeout applies the limit of WithTimeout to a wait for something that stands for a lock.
func WithinTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if limit, _ := ctx.Value(timeoutKey{}).(time.Duration); limit > 0 {
		return context.WithTimeoutCause(ctx, limit, errTimeout)
	}
	return ctx, func() {}
}

type partnerKey struct{}

// WithPartner returns a context whose waits also block the owner with an ID, because that belongs to
// the same session. Deadlock detection follows this link.
func WithPartner(ctx context.Context, id int64) context.Context {
	return context.WithValue(ctx, partnerKey{}, id)
}

// Try is like Acquire, but omits the locks for which it would have to wait.
func (o *Owner) Try(ctx context.Context, claims ...Claim) error { return o.take(ctx, opTry, claims) }

func (o *Owner) take(ctx context.Context, op string, claims []Claim) error {
	for claims = o.Missing(claims); len(claims) > 0; {
		n, bytes := o.firstRequest(claims)
		if o.bytes+bytes > maxBytes && slices.ContainsFunc(claims[:n], func(c Claim) bool { return c.Key != "" }) {
			return problem.New(problem.NotAtomic, "the locks of the transaction need more than %d MiB", maxBytes>>20).
				WithReason(problem.Oversized).WithHint("split it into several")
		}
		if err := o.request(ctx, op, claims[:n]); err != nil {
			return err
		}
		claims = claims[n:]
	}
	return nil
}

// firstRequest returns the number and the size of the leading claims that can share a request. Locks
// are taken in the given order, so it ends at a claim of another group.
func (o *Owner) firstRequest(claims []Claim) (n, bytes int) {
	l := o.manager.options.Load().Log
	for home := claims[0].home(l); n < len(claims) && bytes < requestBytes && claims[n].home(l) == home; n++ {
		bytes += claimBytes + len(claims[n].Key)
	}
	return n, bytes
}

// address completes a request for locks of a group, and returns the owner's stake at its server.
func (o *Owner) address(ctx context.Context, r *Request, home log.GroupID) *stake {
	options := o.manager.options.Load()
	spread := options.Spread()
	r.Group, o.homes = home, o.homes.With(home)
	if !spread && home != firstGroup {
		r.Group, o.central = firstGroup, true
	}
	s := o.stakes[r.Group]
	if s == nil {
		s = new(stake)
		o.stakes[r.Group] = s
	}
	r.Owner, r.Mark, r.Yields, r.Known = o.identity, o.requests, o.yields, s.granted > 0
	r.Admin = o.Admin || ctx.Value(priorityKey{}) != nil
	r.Partner, _ = ctx.Value(partnerKey{}).(int64)
	r.Client, _ = ctx.Value(clientKey{}).(Client)
	r.Timeout, _ = ctx.Value(timeoutKey{}).(time.Duration)
	r.Central, r.Large = o.central, o.compactBytes > 0
	r.Spans = len(o.stakes) > 1 || r.Partner != 0 && spread && options.Groups() > 1
	s.last = r.Mark
	return s
}

// send completes and sends a request for locks.
func (o *Owner) send(ctx context.Context, r *Request) (Reply, error) {
	m, claims := o.manager, r.Claims
	if r.Op == opCompact {
		claims = r.Compact
	}
	l := m.options.Load().Log
	s := o.address(ctx, r, claims[0].home(l))
	if o.requests++; r.Mark == 0 {
		m.setLive(o.ID(), true)
	}
	ask := m.askOnce
	if o.identity.Kind == Transaction {
		ask = m.ask
	}
	s.leader, s.asked = m.leader(r.Group), now()
	waiting, done := Waiting(ctx)
	reply, err := ask(waiting, *r)
	done()
	if s.epoch = reply.Epoch; err != nil {
		return reply, err
	}
	if s.granted == 0 && len(reply.Busy) < len(claims) {
		s.granted = r.Mark + 1
	}
	return reply, l.Reach(ctx, protectedBy(l, claims, reply.At.Position))
}

func (o *Owner) request(ctx context.Context, op string, claims []Claim) error {
	if o.lost {
		return ErrLost
	}
	r := Request{Op: op, Claims: claims}
	reply, err := o.send(ctx, &r)
	for i := 0; err == nil && i < len(claims); i++ {
		if _, busy := slices.BinarySearch(reply.Busy, i); !busy {
			c := claims[i]
			o.undo = append(o.undo, replaced{Claim{c.Address, o.held[c.Address]}, r.Mark})
			o.held[c.Address], o.bytes = c.Mode, o.bytes+claimBytes+len(c.Key)
		}
	}
	return err
}

// Mark returns the argument with which ReleaseFrom releases only later locks.
func (o *Owner) Mark() int { return o.requests }

// Release releases all locks. It may return before other nodes have done so, which no later request can
// observe. The owner can be used again.
func (o *Owner) Release(ctx context.Context) { o.ReleaseFrom(ctx, 0) }

// ReleaseFrom releases the locks that were requested after Mark returned mark.
func (o *Owner) ReleaseFrom(ctx context.Context, mark int) {
	if mark >= o.requests {
		return
	}
	m := o.manager
	r := Request{Op: opRelease, Owner: o.identity, Mark: mark, At: Position{m.options.Load().Log.Position()}}
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(o.stakes)), func(g log.GroupID) bool { return o.stakes[g].last < mark })
	if mark == 0 {
		m.end(ctx, r, groups)
		admin := o.Admin
		*o = *m.NewOwner(o.identity.User, o.identity.Kind)
		o.Admin = admin
		return
	}
	err := m.release(ctx, r, groups)
	for _, s := range o.stakes {
		if s.last = min(s.last, mark-1); s.granted > mark {
			s.granted = 0
		}
	}
	o.recent = nil
	o.lost, o.requests = o.lost || err != nil, mark // a delayed request would release later locks
	for n := len(o.undo) - 1; n >= 0 && o.undo[n].mark >= mark; n-- {
		c := o.undo[n]
		if o.held[c.Address], o.undo, o.bytes = c.Mode, o.undo[:n], o.bytes-claimBytes-len(c.Key); c.Mode == 0 {
			delete(o.held, c.Address)
		}
	}
}

// end releases all locks of an owner. If a request fails, the next renewal releases them.
func (m *Manager) end(ctx context.Context, r Request, groups []log.GroupID) {
	o := m.options.Load()
	m.setLive(r.Owner.ID, false)
	for _, g := range groups {
		release := func() { _ = m.release(ctx, r, []log.GroupID{g}) }
		if !o.Spread() || m.leader(g).Node() == o.Log.Node() || !m.background(release) { // see server.releaseEnded
			release()
		}
	}
}

// release sends r to the servers of some groups, even if ctx has ended.
func (m *Manager) release(ctx context.Context, r Request, groups []log.GroupID) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), guardTimeout)
	defer cancel()
	errs := make([]error, len(groups))
	concurrently(groups, func(i int, g log.GroupID) {
		r := r
		r.Group = g
		_, errs[i] = m.askOnce(ctx, r)
	})
	return cmp.Or(errs...)
}
