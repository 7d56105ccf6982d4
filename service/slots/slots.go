// Package slots limits the number of concurrent statements and writes, in total and for each user.
// A request waits for its slot and is eventually rejected.
package slots

import (
	"cmp"
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/concurrent/share"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/service/quota"
)

// Pool holds the slots of a node. It is safe for concurrent use.
type Pool struct {
	quotas    *quota.Quotas
	callers   *callers.Watcher
	maxWait   time.Duration
	slots     *admission.Gate // one for each statement or write in progress
	shares    *share.Gate     // each user's share of the slots
	lockWaits lockWaits
}

// New returns a Pool of n slots, for which a request waits up to maxWait.
func New(n int, maxWait time.Duration, q *quota.Quotas, c *callers.Watcher, m *admission.Monitor) *Pool {
	gate := admission.NewGate(admission.GateOptions{Limit: int64(n), Cause: admission.Cause{Resource: admission.Requests}, Monitor: m})
	return &Pool{quotas: q, callers: c, maxWait: maxWait, slots: gate, shares: share.NewGate(n / userShare)}
}

// Load returns the number of slots in use and of requests that wait for locks.
func (s *Pool) Load() (held, waiting int) {
	s.lockWaits.mu.Lock()
	defer s.lockWaits.mu.Unlock()
	for _, waits := range s.lockWaits.byUser {
		waiting += len(waits)
	}
	return int(s.slots.Held()), waiting
}

// Stop interrupts all current and future waits for locks.
func (s *Pool) Stop() { s.lockWaits.stop() }

// userShare is the divisor of the number of slots that gives one user's share.
const userShare = 4

// statementMemory is the memory in bytes that a statement's expressions may use outside DuckDB.
const statementMemory = 32 << 20

// A statement that exceeds a limit wastes work, and fails quickly enough to be repeated thousands
// of times a second. It therefore holds its part of the user's share for exceededPause after its
// response.
const exceededPause = 200 * time.Millisecond

// StatementUnits returns how many units of its user's share a statement takes. A user with a memory
// limit may run only as many concurrent statements as fit in that limit, but at least two.
func (s *Pool) StatementUnits(ctx context.Context) int {
	caller, _ := identity.FromContext(ctx)
	memory := int(s.quotas.Of(&caller).QueryMemory)
	if memory == 0 {
		return 1
	}
	return s.shares.Units() / max(memory/statementMemory, 2)
}

// acquire takes a slot and the given units of the share of the caller in ctx.
func (s *Pool) acquire(ctx context.Context, units int) (share.Pass, error) {
	var limited context.Context
	cancel := func() {}
	defer func() { cancel() }()
	wait := func() context.Context { // most requests need no timer
		if limited == nil {
			limited, cancel = context.WithTimeout(ctx, s.maxWait)
		}
		return limited
	}
	caller, _ := identity.FromContext(ctx)
	pass, err := s.shares.Enter(share.UserOf(&caller), units, wait)
	if err != nil {
		return pass, cmp.Or[error](ctx.Err(), problem.New(problem.RateLimited, "%s has too many requests in progress", caller.Describe()).
			WithHint("send fewer at a time, and read their replies").RetryIn(time.Second))
	}
	if s.slots.TryAcquire(1) {
		return pass, nil
	}
	if err := s.slots.Acquire(wait(), 1); err != nil {
		pass.Leave()
		return share.Pass{}, cmp.Or(ctx.Err(), err)
	}
	return pass, nil
}

// Slot is the slot of a request. The request gives it up while it waits for a lock, so that the
// holder of the lock can commit, and while its writes wait for admission, so that others can read.
type Slot struct {
	pool  *Pool
	ctx   context.Context //nolint:containedctx // of the request
	units int

	mu          sync.Mutex
	pass        share.Pass
	held, ended bool
}

// Hold acquires a slot, and returns the context in which the request must run.
func (s *Pool) Hold(ctx context.Context, units int) (context.Context, *Slot, error) {
	pass, err := s.acquire(ctx, units)
	if err != nil {
		return ctx, nil, err
	}
	h := &Slot{pool: s, ctx: ctx, units: units, pass: pass, held: true}
	return admission.WithHolder(lock.WithWaiter(ctx, h), h), h, nil
}

// End releases the slot. If the request failed with err because it exceeded a limit, the user's
// share is released only after a pause.
func (h *Slot) End(err error) {
	var pause time.Duration
	if err != nil && (problem.Is(err, problem.TooExpensive) || problem.Is(err, problem.OutOfMemory)) {
		pause = exceededPause
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
	h.releaseLocked(pause)
}

func (h *Slot) releaseLocked(pause time.Duration) {
	if !h.held {
		return
	}
	h.held = false
	h.pool.slots.Release(1)
	if pause > 0 {
		time.AfterFunc(pause, h.pass.Leave)
	} else {
		h.pass.Leave()
	}
}

// Lend implements admission.Holder. The request takes its slot back even beyond the limit, because it
// has been admitted and others wait for it.
func (h *Slot) Lend() (reclaim func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.releaseLocked(0)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.held || h.ended {
			return
		}
		caller, _ := identity.FromContext(h.ctx)
		h.pool.slots.Take(1)
		h.pass, h.held = h.pool.shares.TryEnter(share.UserOf(&caller), h.units), true
	}
}

// Suspend implements lock.Waiter.
func (h *Slot) Suspend(interrupt context.CancelCauseFunc) (resume func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.releaseLocked(0)
	caller, _ := identity.FromContext(h.ctx)
	remove := h.pool.lockWaits.add(&caller, interrupt)
	unwatch := h.pool.callers.AfterSignOut(caller, interrupt)
	return func() {
		unwatch()
		defer remove()
		h.retake()
	}
}

// retake waits for a slot without the mutex, which Lend must get at once. The request now has locks, so
// it continues even without a slot.
func (h *Slot) retake() {
	h.mu.Lock()
	needed := !h.held && !h.ended
	h.mu.Unlock()
	if !needed {
		return
	}
	pass, err := h.pool.acquire(h.ctx, h.units)
	if err != nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.releaseLocked(0)
	h.pass, h.held = pass, true
	if h.ended {
		h.releaseLocked(0)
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
	l.byUser[user][&interrupt] = true
	switch {
	case l.stopped:
		interrupt(ErrShuttingDown())
	case len(l.byUser[user]) > maxLockWaits:
		interrupt(problem.New(problem.RateLimited, "%s has %d requests that wait for locks", c.Describe(), maxLockWaits).RetryIn(time.Second))
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.byUser[user], &interrupt)
		if len(l.byUser[user]) == 0 {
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
			(*interrupt)(ErrShuttingDown())
		}
	}
}

// ErrShuttingDown returns the error for work that is refused or interrupted at shutdown.
func ErrShuttingDown() error { return problem.New(problem.ShuttingDown, "the server is shutting down") }
