package lock

import "time"

const (
	maxStall   = time.Second // for which pauses can delay the writers of a table without a break
	restFactor = 4           // the writers run so many times as long as they are paused
)

// allowance limits the time for which one table is paused, however many readers ask.
type allowance struct {
	holders int           // pauses in force
	used    time.Duration // grows while there are holders, and shrinks otherwise
	spent   bool          // used has reached the limit, and has not returned to 0
	at      time.Time     // of the last update
}

// update accounts for the time until now, and returns how much longer the table may be paused. A spent
// allowance recovers completely first, because a view gains little from many short pauses.
func (a *allowance) update(now time.Time, limit time.Duration) time.Duration {
	if a.holders > 0 {
		a.used += now.Sub(a.at)
	} else {
		a.used = max(0, a.used-now.Sub(a.at)/restFactor)
	}
	a.at, a.spent = now, a.used >= limit || a.spent && a.used > 0
	if a.spent {
		return 0
	}
	return limit - a.used
}
