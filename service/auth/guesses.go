package auth

import (
	"hash/maphash"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// What guesses allows of wrong passwords: some at once, then one in a while.
const (
	freeGuesses  = 20
	networkPause = 2 * time.Second // for one network
	namePause    = 5 * time.Second // for one user
	mostCounted  = 50_000          // networks and users that are counted at a time
)

// guesses counts wrong passwords by network, by user, and by user and network together, and says
// when the next password may be tried. A user who signs in from a network where it has done so before
// is not delayed by guesses from other networks.
type guesses struct {
	clock clock.Clock
	seed  maphash.Seed

	mu     sync.Mutex
	counts map[uint64]count    // by network or user, as keyOf makes them
	homes  map[uint64]struct{} // users with networks where they have signed in
}

// count has the wrong passwords of one network or user as of an instant. It falls by one in each
// pause.
type count struct {
	wrong float64
	at    time.Time
	pause time.Duration
}

func newGuesses(c clock.Clock) *guesses {
	return &guesses{clock: c, seed: maphash.MakeSeed(), counts: make(map[uint64]count), homes: make(map[uint64]struct{})}
}

// attempt is one password that is being tried.
type attempt struct {
	network, name, home uint64
	atHome              bool
}

func (g *guesses) attemptOf(name, network string) attempt {
	return attempt{network: g.keyOf("network", network), name: g.keyOf("name", name), home: g.keyOf("home "+network, name)}
}

// begin counts an attempt as wrong until it turns out to be right. If there were too many it
// returns how long to wait before the next one.
func (g *guesses) begin(name, network string) (a attempt, wait time.Duration) {
	a, now := g.attemptOf(name, network), g.clock.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if wait := g.waitForUserLocked(&a, now); wait > 0 {
		return a, wait
	}
	// The attempt counts against the user even if the network must wait: admit would have accepted a
	// remembered password, so the client learns that this one is not it.
	g.makeRoom(now)
	g.addForUserLocked(a, 1, now)
	if wait := g.count(a.network, networkPause, now).wait(); wait > 0 {
		return a, wait
	}
	g.addLocked(a.network, networkPause, 1, now)
	return a, 0
}

// succeed takes back what begin has counted.
func (g *guesses) succeed(a attempt) {
	now := g.clock.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.addLocked(a.network, networkPause, -1, now)
	g.addForUserLocked(a, -1, now)
	g.noteHomeLocked(a)
}

// admit returns how long a password that is known to be right must wait. It waits as long as a
// wrong one for the same user; otherwise the refusal would tell them apart. Guesses at other users'
// passwords do not delay it.
func (g *guesses) admit(name, network string) (wait time.Duration) {
	a, now := g.attemptOf(name, network), g.clock.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if wait = g.waitForUserLocked(&a, now); wait == 0 && !a.atHome {
		g.noteHomeLocked(a)
	}
	return wait
}

// waitForUserLocked sets a.atHome and returns the delay that wrong passwords of a's user cause.
func (g *guesses) waitForUserLocked(a *attempt, now time.Time) time.Duration {
	wait := g.count(a.home, namePause, now).wait()
	if _, a.atHome = g.homes[a.home]; a.atHome {
		return wait
	}
	return max(wait, g.count(a.name, namePause, now).wait())
}

func (g *guesses) addForUserLocked(a attempt, n float64, now time.Time) {
	g.addLocked(a.home, namePause, n, now)
	if !a.atHome {
		g.addLocked(a.name, namePause, n, now)
	}
}

func (g *guesses) addLocked(key uint64, pause time.Duration, n float64, now time.Time) {
	c := g.count(key, pause, now)
	c.wrong = max(0, c.wrong+n)
	g.counts[key] = c
}

func (g *guesses) noteHomeLocked(a attempt) {
	if len(g.homes) >= mostCounted {
		clear(g.homes)
	}
	g.homes[a.home] = struct{}{}
}

// count returns the count of key as of now.
func (g *guesses) count(key uint64, pause time.Duration, now time.Time) count {
	c, ok := g.counts[key]
	if !ok {
		return count{at: now, pause: pause}
	}
	return c.asOf(now)
}

func (c count) asOf(now time.Time) count {
	c.wrong = max(0, c.wrong-float64(max(0, now.Sub(c.at)))/float64(c.pause))
	c.at = now
	return c
}

// wait returns how long it takes until one more is free, 0 if one is.
func (c count) wait() time.Duration {
	if over := c.wrong + 1 - freeGuesses; over > 0 {
		return time.Duration(over * float64(c.pause))
	}
	return 0
}

// makeRoom forgets the lowest counts, so that a flood of names does not reset a high one.
func (g *guesses) makeRoom(now time.Time) {
	if len(g.counts) < mostCounted {
		return
	}
	for limit := 0.0; len(g.counts) > mostCounted/2; limit++ {
		for key, c := range g.counts {
			if len(g.counts) > mostCounted/2 && c.asOf(now).wrong <= limit {
				delete(g.counts, key)
			}
		}
	}
}

// keyOf makes a short key, however long the texts are that a client sends.
func (g *guesses) keyOf(a, b string) uint64 {
	var h maphash.Hash
	h.SetSeed(g.seed)
	_, _ = h.WriteString(a) // never fails
	_ = h.WriteByte(0)
	_, _ = h.WriteString(b)
	return h.Sum64()
}
