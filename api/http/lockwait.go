package http

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/share"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/lock"
)

// heldSlot is the slot of a request. The request gives it up while it waits for a lock, so that the
// holder of the lock can commit.
type heldSlot struct {
	server *Server
	ctx    context.Context //nolint:containedctx // of the request
	units  int

	mu          sync.Mutex
	pass        share.Pass
	held, ended bool
}

// holdSlot acquires a slot, and returns the context in which the request must run.
func (s *Server) holdSlot(ctx context.Context, units int) (context.Context, *heldSlot, error) {
	pass, err := s.acquireSlot(ctx, units)
	if err != nil {
		return ctx, nil, err
	}
	h := &heldSlot{server: s, ctx: ctx, units: units, pass: pass, held: true}
	return lock.WithWaiter(ctx, h), h, nil
}

// end releases the slot at once, and the user's share after a pause.
func (h *heldSlot) end(pause time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
	h.releaseLocked(pause)
}

func (h *heldSlot) releaseLocked(pause time.Duration) {
	if !h.held {
		return
	}
	h.held = false
	if <-h.server.slots; pause > 0 {
		time.AfterFunc(pause, h.pass.Leave)
	} else {
		h.pass.Leave()
	}
}

// Suspend implements lock.Waiter.
func (h *heldSlot) Suspend(interrupt context.CancelCauseFunc) (resume func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.releaseLocked(0)
	caller, _ := identity.FromContext(h.ctx)
	remove := h.server.lockWaits.add(&caller, interrupt)
	unwatch := h.server.registry.Callers().AfterSignOut(caller, interrupt)
	return func() {
		unwatch()
		defer remove()
		h.mu.Lock()
		defer h.mu.Unlock()
		if !h.held && !h.ended {
			pass, err := h.server.acquireSlot(h.ctx, h.units)
			h.pass, h.held = pass, err == nil // it now has locks, so it continues even without a slot
		}
	}
}

// maxLockWaits is the number of requests of one user that may wait for locks.
const maxLockWaits = 1024

// lockWaits tracks the requests that wait for locks. It is safe for concurrent use.
type lockWaits struct {
	mu      sync.Mutex
	byUser  map[share.User]map[*context.CancelCauseFunc]bool
	stopped bool
}

// add registers a wait, and interrupts it if it is not allowed.
func (l *lockWaits) add(c *identity.Caller, interrupt context.CancelCauseFunc) (remove func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	user := share.UserOf(c)
	if l.byUser == nil {
		l.byUser = map[share.User]map[*context.CancelCauseFunc]bool{}
	}
	if l.byUser[user] == nil {
		l.byUser[user] = map[*context.CancelCauseFunc]bool{}
	}
	switch l.byUser[user][&interrupt] = true; {
	case l.stopped:
		interrupt(errShuttingDown())
	case len(l.byUser[user]) > maxLockWaits:
		interrupt(problem.New(problem.RateLimited, "%s has %d requests that wait for locks", c.Describe(), maxLockWaits).RetryIn(time.Second))
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if delete(l.byUser[user], &interrupt); len(l.byUser[user]) == 0 {
			delete(l.byUser, user)
		}
	}
}

// stop interrupts all current and future waits.
func (l *lockWaits) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	for _, waits := range l.byUser {
		for interrupt := range waits {
			(*interrupt)(errShuttingDown())
		}
	}
}
