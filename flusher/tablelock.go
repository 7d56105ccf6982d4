package flusher

import (
	"context"
	"sync"

	"kalamlog.dev/kalam/log"
)

// tableLocks serializes the changes of each table's manifest on this node. Without it, all but one
// of concurrent changes would be rejected after their work.
type tableLocks struct {
	mu    sync.Mutex
	locks map[log.TableID]*tableLock
}

type tableLock struct {
	held  chan struct{}
	users int          // the holder and those that wait
	after func() error // the holder calls it before it releases the lock
}

// with calls do while it holds the lock of t. Waiting callers are served in order.
func (l *tableLocks) with(ctx context.Context, t log.TableID, do func() error) error {
	lock := l.use(t, 1)
	defer l.use(t, -1)
	select {
	case lock.held <- struct{}{}:
		defer l.release(lock)
		return do()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// soon calls do under the lock of t without waiting: at once, or when the holder has finished. A
// deferred call may be dropped and its error is ignored, so do must be periodic work.
func (l *tableLocks) soon(t log.TableID, do func() error) error {
	lock := l.use(t, 1)
	defer l.use(t, -1)
	select {
	case lock.held <- struct{}{}:
		defer l.release(lock)
		return do()
	default:
		l.mu.Lock()
		defer l.mu.Unlock()
		lock.after = do
		return nil
	}
}

func (l *tableLocks) release(lock *tableLock) {
	l.mu.Lock()
	after := lock.after
	lock.after = nil
	l.mu.Unlock()
	if after != nil {
		_ = after()
	}
	<-lock.held
}

// contended reports whether a job waits for the lock of t.
func (l *tableLocks) contended(t log.TableID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.locks[t] != nil && l.locks[t].users > 1
}

// use changes the number of users of a lock, which exists while it has any.
func (l *tableLocks) use(t log.TableID, delta int) *tableLock {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.locks == nil {
		l.locks = map[log.TableID]*tableLock{}
	}
	lock := l.locks[t]
	if lock == nil {
		lock = &tableLock{held: make(chan struct{}, 1)}
		l.locks[t] = lock
	}
	if lock.users += delta; lock.users == 0 {
		delete(l.locks, t)
	}
	return lock
}
