package admission

import (
	"context"
	"sync"
)

// GateOptions configures a Gate.
type GateOptions struct {
	Limit int64 // units that can be held at once
	// Overdraws admits a request while any unit is free, and not only if all of its units are.
	Overdraws bool
	// Lends makes a waiting request lend what its Holder holds.
	Lends   bool
	Cause   Cause    // what a wait at this gate is reported as
	Monitor *Monitor // may be nil
}

// Gate is a weighted semaphore whose waiters take turns by user and then by connection. Each gets
// the same number of units over time. A request above the limit is admitted when no units are held.
// It is safe for concurrent use.
type Gate struct {
	overdraws, lends bool
	monitor          *Monitor

	mu    sync.Mutex
	cause Cause
	limit int64
	held  int64
	queue fairQueue
}

// NewGate returns a Gate of which no units are held.
func NewGate(o GateOptions) *Gate {
	return &Gate{overdraws: o.Overdraws, lends: o.Lends, monitor: o.Monitor, cause: o.Cause, limit: o.Limit}
}

// Acquire waits for n units. If ctx ends first, it holds nothing and returns a *problem.Error:
// Overloaded if the deadline has passed, and otherwise Cancelled.
func (g *Gate) Acquire(ctx context.Context, n int64) error {
	if g.TryAcquire(n) {
		return nil
	}
	w := &waiter{user: userOf(ctx), connection: ConnectionOf(ctx), units: n, admitted: make(chan struct{})}
	if isGrowing(ctx) {
		w.connection, w.precedes = precedence, true
	}
	g.mu.Lock()
	cause := g.cause
	g.queue.push(w)
	g.admitLocked()
	g.mu.Unlock()

	if g.lends {
		defer lend(ctx)()
	}
	wait := g.monitor.Begin(ctx, cause)
	select {
	case <-w.admitted:
		wait.End()
		return nil
	case <-ctx.Done():
		g.withdraw(w)
		return wait.Refuse(ctx)
	}
}

// withdraw removes w from the queue, or releases its units if it has just been admitted.
func (g *Gate) withdraw(w *waiter) {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-w.admitted:
		g.held -= w.units
	default:
		g.queue.remove(w, false)
	}
	g.admitLocked()
}

// TryAcquire takes n units if they are free and nobody waits.
func (g *Gate) TryAcquire(n int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.queue.isEmpty() || !g.fitsLocked(n) {
		return false
	}
	g.held += n
	return true
}

// Take takes n units at once, even beyond the limit. It is for work that must not wait.
func (g *Gate) Take(n int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held += n
}

// Release returns n units.
func (g *Gate) Release(n int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held -= n
	g.admitLocked()
}

// SetLimit changes the limit. Units that are held beyond it remain held.
func (g *Gate) SetLimit(limit int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.limit = limit
	g.admitLocked()
}

// Held returns the number of units that are held.
func (g *Gate) Held() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.held
}

// onlyOthersWait reports whether there are waiters, none of which belongs to the user in ctx.
func (g *Gate) onlyOthersWait(ctx context.Context) bool {
	u := userOf(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.queue.isEmpty() && !g.queue.has(u)
}

func (g *Gate) setCause(c Cause) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cause = c
}

func (g *Gate) fitsLocked(n int64) bool {
	if g.overdraws {
		n = 1
	}
	return g.held == 0 || g.held+n <= g.limit
}

func (g *Gate) admitLocked() {
	for !g.queue.isEmpty() && g.fitsLocked(g.queue.first().units) {
		w := g.queue.first()
		g.queue.remove(w, true)
		g.held += w.units
		close(w.admitted)
	}
}
