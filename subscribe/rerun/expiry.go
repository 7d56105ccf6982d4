package rerun

import (
	"time"

	"kalamlog.dev/kalam/query/read"
)

// expiry tells when the time alone changes the result of a query that reads it. Its methods accept nil.
type expiry struct {
	horizon  int64            // see read.Evaluation
	due      map[string]int64 // likewise; it passes from each version to the next, like parts
	unsteady bool             // likewise
	fleeting bool             // likewise
	began    time.Time
	at       time.Time
	timer    *time.Timer
}

// leastLifetime lets rows that enter or leave at about the same time share an execution.
const leastLifetime = 50 * time.Millisecond

// newExpiry returns the expiry of an execution that began at a time, or nil. before is that of the version whose
// parts it has replaced, or nil. wake is called when it has passed.
func newExpiry(ev *read.Evaluation, began time.Time, before *expiry, wake func()) *expiry {
	if ev.Horizon == 0 {
		return nil
	}
	e := &expiry{horizon: ev.Horizon, due: ev.Due, unsteady: ev.Unsteady, fleeting: ev.Fleeting, began: began}
	if before != nil && len(before.due) > 0 {
		e.due = before.due
		for _, part := range ev.Only.Parts {
			delete(e.due, part)
		}
		for part, t := range ev.Due {
			if old, ok := e.due[part]; !ok || t < old {
				e.due[part] = t
			}
		}
	}
	first := e.horizon
	for _, t := range e.due {
		first = min(first, t)
	}
	e.at = began.Add(max(time.Duration(first-ev.Now)*time.Microsecond, leastLifetime))
	e.timer = time.AfterFunc(e.at.Sub(now()), wake)
	return e
}

func (e *expiry) hasPassed() bool { return e != nil && !now().Before(e.at) }

// mayOutlast reports whether the result may have rows that the policies had hidden by some time.
func (e *expiry) mayOutlast(t time.Time) bool { return e != nil && e.fleeting && e.began.Before(t) }

// appendDue appends the parts that are due at a time of the engine. It reports false if all are.
func (e *expiry) appendDue(parts []string, at int64) (_ []string, ok bool) {
	if e == nil {
		return parts, true
	}
	for part, t := range e.due {
		if t <= at && part == "" {
			return nil, false
		} else if t <= at {
			parts = append(parts, part)
		}
	}
	return parts, at < e.horizon && !e.unsteady
}

func (e *expiry) stop() {
	if e != nil {
		e.timer.Stop()
	}
}
