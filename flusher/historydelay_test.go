package flusher

import (
	"testing"
	"time"
)

func TestHistoryDoesNotWaitForTheFlushInterval(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, smallFiles)
	table, s := r.withHistory(), newScheduler(r.f)
	r.mustWrite(person(r.rig, table, "ada", 1))
	r.mustWrite(person(r.rig, table, "ada", 2))
	for _, wait := range []time.Duration{0, time.Hour, 10 * time.Minute} {
		r.clock.Move(wait)
		r.schedule(s)
	}
	if rows, current := r.stored(table); rows != 1 || current != 1 {
		t.Errorf("%d rows are stored for %d current ones, want 1", rows, current)
	}
}
