package clock

import (
	"sync/atomic"
	"time"
)

// Guarded shows the time of another clock while that is plausible, and otherwise extrapolates from
// the last trusted time with the monotonic clock. Before the first Set everything is plausible.
type Guarded struct {
	source  Clock
	trusted atomic.Pointer[trustedTime]
}

type trustedTime struct {
	time          time.Time
	at            time.Time // on the monotonic clock
	behind, ahead time.Duration
}

// NewGuarded returns a clock that follows source.
func NewGuarded(source Clock) *Guarded { return &Guarded{source: source} }

// Set states that the present time is now. From then on the source is plausible if it is within
// behind and ahead of the extrapolated time.
func (g *Guarded) Set(now time.Time, behind, ahead time.Duration) {
	g.trusted.Store(&trustedTime{time: now, at: time.Now(), behind: behind, ahead: ahead})
}

// Now implements Clock.
func (g *Guarded) Now() time.Time {
	now, t := g.source.Now(), g.trusted.Load()
	if t == nil {
		return now
	}
	expected := t.time.Add(time.Since(t.at))
	if d := Between(expected, now); d < -t.behind || d > t.ahead {
		return expected
	}
	return now
}

// Between returns to minus from on the wall clock. Time.Sub would use the monotonic readings,
// which do not show that a clock was set.
func Between(from, to time.Time) time.Duration { return to.Round(0).Sub(from.Round(0)) }
