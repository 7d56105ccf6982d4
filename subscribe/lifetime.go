package subscribe

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
)

// lifetime decides when a subscription ends and who frees its resources. It is safe for concurrent use.
type lifetime struct {
	release func()        // frees the resources; called once, with mu held
	done    chan struct{} // closed when the subscription ends
	wakeup  chan struct{} // wakes a Next that waits for the feed; capacity 1
	evicted atomic.Bool   // this node may have stopped serving a group of the query

	mu struct {
		sync.Mutex
		ended   error                   // why the subscription ended; nil: it has not
		notice  *problem.Error          // still to be sent as the last event
		running bool                    // Next is running
		cancel  context.CancelCauseFunc // stops the running Next
	}
}

// beginNext marks Next as running and calls begun. If the subscription has ended, it returns the cause.
func (l *lifetime) beginNext(begun func()) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.ended != nil {
		return l.mu.ended
	}
	begun()
	l.mu.running = true
	return nil
}

// endNext marks Next as no longer running. If the subscription has ended in the meantime, it frees
// the resources and returns the cause.
func (l *lifetime) endNext() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.running, l.mu.cancel = false, nil
	if l.mu.ended != nil {
		l.release()
	}
	return l.mu.ended
}

// IsRunning reports whether Next is running.
func (l *lifetime) IsRunning() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.running
}

// setCancel sets the function that stops the running Next, and returns the cause if it is too late.
func (l *lifetime) setCancel(cancel context.CancelCauseFunc) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.cancel = cancel
	return l.mu.ended
}

var errStale = errors.New("subscribe: the caller may see other rows than before")

// Interrupt interrupts a waiting Next, so that it notices that the guard is stale or warnings are due.
func (l *lifetime) Interrupt() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.cancel != nil {
		l.mu.cancel(errStale)
	}
	l.signal()
}

// evict makes Next continue the subscription on a node that serves its groups.
func (l *lifetime) evict() {
	l.evicted.Store(true)
	l.Interrupt()
}

// signal wakes a Next that is waiting for the feed.
func (l *lifetime) signal() {
	select {
	case l.wakeup <- struct{}{}:
	default:
	}
}

// end ends the subscription with the cause why. If notice is not nil, the following call of Next
// returns it as the final event. Only the first call of end has an effect.
func (l *lifetime) end(why error, notice *problem.Error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.ended != nil {
		return
	}
	l.mu.ended, l.mu.notice = why, notice
	close(l.done)
	if l.mu.cancel != nil {
		l.mu.cancel(why)
	}
	if !l.mu.running { // otherwise Next releases it on return
		l.release()
	}
}

// Dismiss ends the subscription and notifies its subscriber.
func (l *lifetime) Dismiss(notice *problem.Error) { l.end(notice, notice) }

// HasEnded reports whether the subscription has ended.
func (l *lifetime) HasEnded() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// takeNotice returns the notice of end once, and nil afterward.
func (l *lifetime) takeNotice() *problem.Error {
	l.mu.Lock()
	defer l.mu.Unlock()
	notice := l.mu.notice
	l.mu.notice = nil
	return notice
}
