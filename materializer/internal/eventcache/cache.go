// Package eventcache keeps evicted events that were read from data files. An event never changes, so
// nothing is invalidated: a deleted event has no locator, and nobody asks for it.
package eventcache

import (
	"sync"

	"kalamlog.dev/kalam/log"
)

// MaxBatchBytes limits the events that a reader adds at once, so that they stay until it needs them.
const MaxBatchBytes = 24 << 20

const (
	generationBytes = 32 << 20
	entryBytes      = 96
)

// Place is where an event is in the log.
type Place struct {
	Partition log.Partition
	Offset    log.Offset
}

// Entry is an event, or the mark at which reading ahead has stopped.
type Entry struct {
	Stored []byte // from row.AppendStored; nil for a mark
	Ahead  int    // of a mark: the number of events that were read before it
}

// Cache holds two generations of entries, and drops the older when the newer is full. Its zero value is
// empty. It is safe for concurrent use.
type Cache struct {
	mu           sync.Mutex
	newer, older map[Place]Entry
	bytes        int // of newer
}

// Find returns the entry at a place, or the zero Entry.
func (c *Cache) Find(at Place) Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.newer[at]; ok {
		return e
	}
	return c.older[at]
}

// Add stores an entry.
func (c *Cache) Add(at Place, e Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.newer == nil || c.bytes > generationBytes {
		c.newer, c.older, c.bytes = map[Place]Entry{}, c.newer, 0
	}
	c.newer[at], c.bytes = e, c.bytes+entryBytes+len(e.Stored)
}
