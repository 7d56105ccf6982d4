package webhook

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

const (
	firstPause   = time.Second
	maxBackoff   = time.Minute      // of a pause that the receiver has not specified
	longestPause = 10 * time.Minute // a longer Retry-After may concern only one message
)

// throttle limits the concurrent requests to a receiver. When the receiver reports overload, no
// request starts for a while. Requests then resume one at a time, and their number grows with the
// successes, like the congestion window of TCP. It is safe for concurrent use.
type throttle struct {
	clock   clock.Clock
	most    int
	changed chan struct{} // wakes the only caller of await

	mu        sync.Mutex
	limit     int // 1 to most
	running   int
	successes int // since limit changed
	until     time.Time
	backoff   time.Duration // the last pause without Retry-After; 0 after a success
}

func newThrottle(c clock.Clock, most int) *throttle {
	return &throttle{clock: c, most: most, limit: most, changed: make(chan struct{}, 1)}
}

// pauseLocked returns the rest of the pause, which is not positive if there is none.
func (t *throttle) pauseLocked() time.Duration { return t.until.Sub(t.clock.Now()) }

// await waits until a request can start, and returns how many can.
func (t *throttle) await(ctx context.Context) (int, error) {
	for ctx.Err() == nil {
		t.mu.Lock()
		free, pause := t.limit-t.running, t.pauseLocked()
		t.mu.Unlock()
		var resumed <-chan time.Time
		if pause > 0 {
			resumed = time.After(pause)
		} else if free > 0 {
			return free, nil
		}
		select {
		case <-resumed:
		case <-t.changed:
		case <-ctx.Done():
		}
	}
	return 0, ctx.Err()
}

// begin counts a delivery until end is called.
func (t *throttle) begin() (end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.running--
		select {
		case t.changed <- struct{}{}:
		default:
		}
	}
}

// paused reports whether no request may start now.
func (t *throttle) paused() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pauseLocked() > 0
}

// succeed notes that the receiver has accepted a message.
func (t *throttle) succeed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pauseLocked() > 0 {
		return // it was sent before the pause
	}
	t.backoff = 0
	t.successes++
	if t.successes >= t.limit {
		t.limit, t.successes = min(t.limit+1, t.most), 0
	}
}

// slowDown begins a pause of retryAfter, or of a growing length if that is not positive. It returns
// false, and can only lengthen the pause, if another reply has begun one.
func (t *throttle) slowDown(retryAfter time.Duration) (began bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	left, pause := t.pauseLocked(), min(retryAfter, longestPause)
	began = left <= 0
	if began && pause <= 0 {
		t.backoff = min(max(2*t.backoff, firstPause), maxBackoff)
		pause = t.backoff
	}
	t.limit, t.successes, t.until = 1, 0, t.clock.Now().Add(max(left, pause))
	return began
}
