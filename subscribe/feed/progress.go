package feed

import (
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/subscribe/event"
)

// progressRound sends the position to the queries that have had no events since the previous round. It does so
// in portions, so that it does not delay the events of the others.
type progressRound struct {
	began   time.Time
	due     []*broadcast // that remain
	portion int
}

const (
	leastPortion = 16
	portionPause = 20 * time.Millisecond
)

// wait returns the time until the next call of emitProgress.
func (r *progressRound) wait(interval time.Duration) time.Duration {
	if len(r.due) > 0 {
		return min(portionPause, interval)
	}
	if r.began.IsZero() {
		return interval
	}
	return max(interval-clock.System{}.Now().Sub(r.began), min(portionPause, interval))
}

// emitProgress continues the round, or begins the next one.
func (f *feed) emitProgress() {
	whole := f.hub.options.Materializer.Readiness().WasWhole(f.table.ID, f.changes.Position())
	f.mu.Lock()
	defer f.mu.Unlock()
	f.publishLocked(f.changes.Position())
	r := &f.progress
	if !whole {
		r.began, r.due = clock.System{}.Now(), nil
		return
	}
	if len(r.due) == 0 {
		f.beginRoundLocked()
	}
	b := f.hub.options.Batches.Get()
	defer f.hub.options.Batches.Put(b)
	n := min(r.portion, len(r.due))
	for _, bc := range r.due[:n] {
		if len(bc.receivers) > 0 && bc.idle && !bc.known.Covers(f.mu.published) {
			b.Reset()
			b.AddPosition(event.Progress, bc.query.Tagged(f.mu.published))
			bc.known = f.mu.published
			f.sendLocked(bc, b.Share(len(bc.receivers), f.hub.options.Events), 0)
		}
	}
	if r.due = r.due[n:]; len(r.due) == 0 {
		r.due = nil
	}
}

func (f *feed) beginRoundLocked() {
	r := &f.progress
	for _, ix := range f.mu.indexes {
		for _, bc := range ix.broadcasts {
			if bc.idle && !bc.query.IsWatch() && !bc.known.Covers(f.mu.published) {
				r.due = append(r.due, bc)
			}
			bc.idle = true
		}
	}
	portions := max(1, int(f.hub.options.Progress()/portionPause)/2)
	r.began, r.portion = clock.System{}.Now(), max(leastPortion, len(r.due)/portions+1)
}
