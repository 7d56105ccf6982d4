// Package clock is the only place that reads the wall clock, so that tests and fault injection can
// skew it.
package clock

import (
	"context"
	"sync"
	"time"
)

// Clock tells the time. Implementations are safe for concurrent use.
type Clock interface {
	Now() time.Time
}

// System is the machine's clock.
type System struct{}

// Now returns the wall clock's time.
func (System) Now() time.Time { return time.Now() }

// Skewed is a clock that is off by a constant, for tests of nodes that disagree about the time.
type Skewed struct{ By time.Duration }

// Now returns the wall clock's time plus By.
func (s Skewed) Now() time.Time { return time.Now().Add(s.By) }

// Manual is a clock that stands still until it is moved, for tests.
type Manual struct {
	mu  sync.Mutex
	now time.Time
}

// NewManual returns a clock that shows now.
func NewManual(now time.Time) *Manual { return &Manual{now: now} }

// Now returns the time that the clock shows.
func (c *Manual) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

// Move moves the clock forwards, or backwards if by is negative.
func (c *Manual) Move(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(by)
}

// Micros returns c's time in microseconds since 1970 UTC, the unit of every stored timestamp.
func Micros(c Clock) int64 { return c.Now().UnixMicro() }

// MaxSkew is how far a time may be ahead of the clock before it counts as being in the future.
const MaxSkew = time.Minute

// Elapsed reports whether d has passed between since and now, or the clock was set back past since.
// A timer must not wait for the clock to return to a time that it has left.
func Elapsed(since, now time.Time, d time.Duration) bool {
	passed := now.Sub(since)
	return passed >= d || passed < -MaxSkew
}

// Sleep waits for d or until ctx ends, and reports whether ctx is still alive.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
