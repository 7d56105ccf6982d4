package pebble

import (
	"context"
	"sync/atomic"
	"time"

	pebbledb "github.com/cockroachdb/pebble/v2"

	"kalamlog.dev/kalam/internal/system/clock"
)

const (
	// The store is idle after idleChecks consecutive intervals with less than idleBytes written in each.
	idleInterval = time.Second
	idleChecks   = 3
	idleBytes    = 256 << 10

	// idleCredit is how many bytes may be rewritten for each byte in L0 and for each block read.
	idleCredit = 4
	// leastIdleCost stands for the fixed cost of a compaction, in bytes.
	leastIdleCost = 4 << 20
	// mostIdleCost limits a compaction, because Close cannot interrupt one.
	mostIdleCost = 512 << 20
	// idlePatience is how long a requested compaction may take to begin.
	idlePatience = 10 * time.Second
)

// idleCompactor merges L0 into the next level while little is written. Pebble's threshold for L0
// suits bulk loads, and can leave many overlapping files after them, all of which a read must search.
type idleCompactor struct {
	written atomic.Int64                       // bytes since the last check
	begun   atomic.Pointer[context.CancelFunc] // called when a compaction of L0 begins
	stop    context.CancelFunc

	quiet       int   // consecutive checks that found few writes
	readsBefore int64 // block reads that do not count toward the next compaction
}

// start checks b at intervals until stop is called. Close waits for it as for a reader.
func (c *idleCompactor) start(b *Backend) {
	ctx, stop := context.WithCancel(context.Background())
	c.stop = stop
	b.readers.enter()
	go func() {
		defer b.readers.leave()
		for clock.Sleep(ctx, idleInterval) {
			if c.due(b.db.Metrics()) {
				c.compact(ctx, b)
			}
		}
	}()
}

// due ends an interval. It reports whether the store is idle, and new data or reads justify the cost
// of a compaction.
func (c *idleCompactor) due(m *pebbledb.Metrics) bool {
	c.quiet++
	if c.written.Swap(0) >= idleBytes {
		c.quiet = 0
	}
	l0, reads := &m.Levels[0], m.BlockCache.Hits+m.BlockCache.Misses
	if l0.Sublevels < 2 {
		c.readsBefore = reads
		return false
	}
	if c.quiet < idleChecks || m.Compact.NumInProgress > 0 {
		return false
	}
	below := m.Total().TablesSize - l0.TablesSize
	cost := max(l0.TablesSize+min(below, baseLevelBytes), leastIdleCost)
	if cost > min(idleCredit*(l0.TablesSize+reads-c.readsBefore), mostIdleCost) {
		return false
	}
	c.readsBefore = reads
	return true
}

// compact starts a compaction of L0. Pebble's Compact would continue through all levels and rewrite
// the whole store, so it is cancelled as soon as its first step begins. That step still completes.
func (c *idleCompactor) compact(ctx context.Context, b *Backend) {
	b.mu.RLock()
	err := b.usable()
	b.mu.RUnlock()
	if err != nil || b.scheduler.full() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, idlePatience)
	defer cancel()
	c.begun.Store(&cancel)
	b.scheduler.urgent.Add(1)
	defer b.scheduler.urgent.Add(-1)
	_ = b.db.Compact(ctx, []byte{0}, []byte{0xff}, false) // failures go to BackgroundError
}

// compactionBegins is called by Pebble for every compaction.
func (c *idleCompactor) compactionBegins(i pebbledb.CompactionInfo) {
	if cancel := c.begun.Load(); cancel != nil && len(i.Input) > 0 && i.Input[0].Level == 0 {
		(*cancel)()
	}
}
