// Package cache holds the data that client sessions cache between statements, and counts the
// outcomes of cache lookups.
package cache

import (
	"sync/atomic"

	"kalamlog.dev/kalam/internal/system/metric"
)

// Counts counts the look-ups in a cache, and its evictions by cause.
type Counts struct {
	Hits, Misses atomic.Int64
	Full         atomic.Int64 // the cache was full and something else had been used later
	Schema       atomic.Int64 // a table is not as it was
	Idle         atomic.Int64 // nobody used it for long
	Cleared      atomic.Int64 // by CLEAR CACHE
}

// Register shows the counts as one metric with a label for each.
func (c *Counts) Register(f metric.Factory, name, help string) {
	for result, count := range map[string]*atomic.Int64{
		"hit": &c.Hits, "miss": &c.Misses, "evicted_full": &c.Full, "evicted_schema": &c.Schema, "evicted_idle": &c.Idle, "evicted_cleared": &c.Cleared,
	} {
		f.Labeled("result", result).CounterFunc(name, help, func() float64 { return float64(count.Load()) })
	}
}
