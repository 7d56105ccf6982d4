package quota

import (
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// meter has what one caller takes.
type meter struct {
	// next is when the requests so far would have ended if they had come evenly, in nanoseconds
	// (the generic cell rate algorithm). It needs no lock, and follows a changed limit at once.
	next atomic.Int64
	last atomic.Int64 // the time of the last request

	mu                 sync.Mutex
	connections        int
	live               int
	produced, consumed backlog
}

// observe starts the meter anew if the clock was set back.
func (m *meter) observe(now int64) {
	if m.last.Swap(now)-now > int64(clock.MaxSkew) {
		m.next.Store(now)
	}
}

// request takes one of so many requests a second, all of which may come at once. It returns how long
// to wait if there is none left.
func (m *meter) request(now, most int64) time.Duration {
	m.observe(now)
	each := max(int64(time.Second)/most, 1)
	for {
		next := m.next.Load()
		after := max(next, now) + each
		if wait := after - now - int64(time.Second); wait > 0 {
			return time.Duration(wait)
		}
		if m.next.CompareAndSwap(next, after) {
			return 0
		}
	}
}

// owe takes one of so many requests a second even if there is none left. It returns how long to wait
// until there would have been.
func (m *meter) owe(now, most int64) time.Duration {
	m.observe(now)
	each := max(int64(time.Second)/most, 1)
	for {
		next := m.next.Load()
		after := max(next, now) + each
		if m.next.CompareAndSwap(next, after) {
			return time.Duration(max(after-now-int64(time.Second), 0))
		}
	}
}

// add changes how much is held by n, unless it would then be more than most. 0 is no limit.
func (m *meter) add(of func(*meter) *int, n, most int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if most > 0 && *of(m)+n > most {
		return false
	}
	*of(m) += n
	return true
}

func (m *meter) isHeld() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.connections+m.live > 0
}
