package log

import (
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// removalBudget limits the files that are removed in one round of maintenance. A file system that
// discards freed blocks needs 30 ms to remove a segment, and writers wait during that time. Without
// pauses, removing a large table would block writers and checkpoints for minutes. It is not safe
// for concurrent use.
type removalBudget struct {
	clock    clock.Clock
	deadline time.Time
	removed  int64 // bytes
}

const (
	// removalTime is the part of a maintenanceTick that is spent removing files.
	removalTime = maintenanceTick / 5
	// minRemovalBytes is the amount that a round removes regardless of the time it takes, so that
	// removal keeps up with writes.
	minRemovalBytes = 64 << 20
	// minFileCharge is the minimum charge for a file, in bytes, so that many small files also
	// exhaust the budget.
	minFileCharge = 64 << 10
)

func newRemovalBudget(c clock.Clock, d time.Duration) *removalBudget {
	return &removalBudget{clock: c, deadline: c.Now().Add(d)}
}

// charge records the removal of a file of the given size.
func (b *removalBudget) charge(bytes int64) { b.removed += max(bytes, minFileCharge) }

// exhausted reports whether the next removal must wait for the next round.
func (b *removalBudget) exhausted() bool {
	return b.removed >= minRemovalBytes && !b.clock.Now().Before(b.deadline)
}
