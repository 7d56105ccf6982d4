package admission

import (
	"context"
	"sync"
	"sync/atomic"
)

// memoryLane is a part of a MemoryBudget. It admits a request while any of its bytes are free, unless
// the user already holds half of them.
type memoryLane struct {
	monitor *Monitor
	node    *Gate
	limit   atomic.Int64
	// A spare lets one request at a time exceed the limit, in order to break a deadlock.
	spareForInput, spareForLocks *Gate

	mu    sync.Mutex
	users map[user]*memoryShare
}

// memoryShare is the part of a lane that one user holds.
type memoryShare struct {
	*Gate
	wanted int64 // bytes that are held or waited for; guarded by memoryLane.mu
}

func newMemoryGate(m *Monitor) *Gate {
	return NewGate(GateOptions{Overdraws: true, Lends: true, Cause: Cause{Resource: Memory}, Monitor: m})
}

func newMemoryLane(m *Monitor, limit int64) *memoryLane {
	l := &memoryLane{
		monitor: m, node: newMemoryGate(m), spareForInput: newMemoryGate(nil), spareForLocks: newMemoryGate(nil),
		users: map[user]*memoryShare{},
	}
	l.setLimit(limit)
	return l
}

func (l *memoryLane) setLimit(limit int64) {
	if l.limit.Swap(limit) != limit {
		l.node.SetLimit(limit)
	}
}

// share returns the limit of one user.
func (l *memoryLane) share() int64 { return l.limit.Load() / 2 }

// want records that a user holds or waits for n more bytes, and returns the user's gate.
func (l *memoryLane) want(u user, n int64) *Gate {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.users[u]
	if s == nil {
		s = &memoryShare{Gate: newMemoryGate(l.monitor)}
		l.users[u] = s
	}
	if s.wanted += n; s.wanted == 0 {
		delete(l.users, u)
	}
	s.SetLimit(l.share())
	return s.Gate
}

// tryAcquire takes n bytes if that needs no wait.
func (l *memoryLane) tryAcquire(u user, n int64) bool {
	if own := l.want(u, n); own.TryAcquire(n) {
		if l.node.TryAcquire(n) {
			return true
		}
		own.Release(n)
	}
	l.want(u, -n)
	return false
}

// acquire waits for n bytes, or for spare unless that is nil. If it returns spare, the bytes were taken
// beyond the limit, and the caller must also release one unit of spare.
func (l *memoryLane) acquire(ctx context.Context, u user, n int64, spare *Gate) (*Gate, error) {
	if l.tryAcquire(u, n) {
		return nil, nil //nolint:nilnil // the spare is not needed
	}
	if spare == nil {
		return nil, l.wait(ctx, u, n)
	}
	if spare == l.spareForLocks {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, DeadlockPatience)
		defer cancel()
	}
	either, stop := context.WithCancel(ctx)
	gotSpare := make(chan bool, 1)
	go func() {
		defer stop()
		gotSpare <- spare.Acquire(WithHolder(either, nil), 1) == nil
	}()
	err := l.wait(either, u, n)
	stop()
	switch {
	case !<-gotSpare:
		return nil, err
	case err == nil:
		spare.Release(1)
		return nil, nil //nolint:nilnil // the spare is not needed
	}
	l.take(u, n)
	return spare, nil
}

func (l *memoryLane) wait(ctx context.Context, u user, n int64) error {
	own := l.want(u, n)
	err := own.Acquire(ctx, n)
	if err == nil {
		if err = l.node.Acquire(ctx, n); err == nil {
			return nil
		}
		own.Release(n)
	}
	l.want(u, -n)
	return err
}

// take takes n bytes, even beyond the limit.
func (l *memoryLane) take(u user, n int64) {
	l.want(u, n).Take(n)
	l.node.Take(n)
}

func (l *memoryLane) release(u user, n int64) {
	l.node.Release(n)
	l.want(u, -n).Release(n)
}

// releaser returns an idempotent function that releases n bytes, and spare unless that is nil.
func (l *memoryLane) releaser(u user, n int64, spare *Gate) func() {
	return sync.OnceFunc(func() {
		l.release(u, n)
		if spare != nil {
			spare.Release(1)
		}
	})
}
