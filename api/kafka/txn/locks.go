package txn

import (
	"context"
	"sync"
)

// idLocks serializes the requests for each transactional ID on this node.
type idLocks struct {
	mu   sync.Mutex
	held map[string]chan struct{} // each channel is closed when its lock is released
}

// lock acquires the lock of a transactional ID and returns the function that releases it.
func (l *idLocks) lock(ctx context.Context, id string) (unlock func(), err error) {
	for {
		l.mu.Lock()
		wait, taken := l.held[id]
		if !taken {
			if l.held == nil {
				l.held = map[string]chan struct{}{}
			}
			done := make(chan struct{})
			l.held[id] = done
			l.mu.Unlock()
			return func() {
				l.mu.Lock()
				defer l.mu.Unlock()
				delete(l.held, id)
				close(done)
			}, nil
		}
		l.mu.Unlock()
		select {
		case <-wait:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
