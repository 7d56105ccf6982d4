package log

import (
	"time"

	"kalamlog.dev/kalam/internal/clock"
)

// ration is how many files are removed in one go. A file system that tells the disk of the blocks it
// frees takes 30 ms for a segment, while writers wait: without pauses, removing a large table would
// keep them and the checkpoints waiting for minutes. Used by one goroutine.
type ration struct {
	clock   clock.Clock
	until   time.Time
	removed int64 // bytes
}

const (
	// rationTime is the part of a maintenanceTick in which files are removed.
	rationTime = maintenanceTick / 5
	// rationBytes are removed however long that takes, so that removing keeps up with writing.
	rationBytes = 64 << 20
	// leastFile is how many bytes a smaller file counts as, so that many small ones spend a ration too.
	leastFile = 64 << 10
)

func newRation(c clock.Clock, lasts time.Duration) *ration {
	return &ration{clock: c, until: c.Now().Add(lasts)}
}

// use counts a file that was removed.
func (r *ration) use(bytes int64) { r.removed += max(bytes, leastFile) }

// spent reports whether the next file has to wait for another ration.
func (r *ration) spent() bool { return r.removed >= rationBytes && !r.clock.Now().Before(r.until) }
