// Package share limits how much of a shared resource one user can hold at a time.
package share

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/security/identity"
)

// User identifies the callers that have a share together. The zero value has no limit.
type User struct {
	name    string
	foreign bool
	network string // of a caller who has not signed in
}

// anonymous is the name of callers who have not signed in.
const anonymous = "anonymous"

// UserOf returns the User of a caller: its name, or its address if it has not signed in. Superusers
// have no limit.
func UserOf(c *identity.Caller) User {
	switch {
	case c.Admin:
		return User{}
	case c.Name == "" || c.Name == anonymous:
		return User{name: anonymous, network: remote.Network(c.Login.Address)}
	}
	return User{name: c.Name, foreign: c.Login.Foreign}
}

// Gate gives each user the same number of units. Callers who have not signed in may have many
// addresses, so all of them together get twice that number. It is safe for concurrent use.
type Gate struct {
	units  int64
	nobody *semaphore.Weighted

	mu    sync.Mutex
	users map[User]*account // those who hold or wait for units
}

type account struct {
	free    *semaphore.Weighted
	callers int // guarded by Gate.mu
}

// NewGate returns a Gate with so many units for each user, but at least one.
func NewGate(units int) *Gate {
	n := int64(max(units, 1))
	return &Gate{units: n, nobody: semaphore.NewWeighted(2 * n), users: map[User]*account{}}
}

// Units returns how many units each user has.
func (g *Gate) Units() int { return int(g.units) }

// Pass is the units that Enter has given. The zero value holds none.
type Pass struct {
	gate    *Gate
	user    User
	account *account
	units   int64
}

// Enter takes n units of a user, but at least one and at most all. If they are not free it waits
// until the context that wait returns ends, and then returns its error. A user's callers enter in
// the order of their arrival.
func (g *Gate) Enter(u User, n int, wait func() context.Context) (Pass, error) {
	if u == (User{}) {
		return Pass{}, nil
	}
	p := Pass{gate: g, user: u, account: g.join(u), units: min(max(int64(n), 1), g.units)}
	err := acquire(p.account.free, p.units, wait)
	if err == nil && u.name == anonymous {
		if err = acquire(g.nobody, p.units, wait); err != nil {
			p.account.free.Release(p.units)
		}
	}
	if err != nil {
		g.part(u)
		return Pass{}, err
	}
	return p, nil
}

// TryEnter is like Enter, but returns the zero Pass instead of waiting.
func (g *Gate) TryEnter(u User, n int) Pass {
	p, _ := g.Enter(u, n, func() context.Context {
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		return ended
	})
	return p
}

func acquire(s *semaphore.Weighted, n int64, wait func() context.Context) error {
	if s.TryAcquire(n) {
		return nil
	}
	return s.Acquire(wait(), n)
}

// Leave gives the units back. It must be called once.
func (p Pass) Leave() {
	if p.gate == nil {
		return
	}
	if p.user.name == anonymous {
		p.gate.nobody.Release(p.units)
	}
	p.account.free.Release(p.units)
	p.gate.part(p.user)
}

func (g *Gate) join(u User) *account {
	g.mu.Lock()
	defer g.mu.Unlock()
	a := g.users[u]
	if a == nil {
		a = &account{free: semaphore.NewWeighted(g.units)}
		g.users[u] = a
	}
	a.callers++
	return a
}

func (g *Gate) part(u User) {
	g.mu.Lock()
	defer g.mu.Unlock()
	a := g.users[u]
	if a.callers--; a.callers == 0 {
		delete(g.users, u)
	}
}
