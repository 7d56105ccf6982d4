package filestore

import (
	"container/list"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/materializer/manifest"
)

// cache tracks the local copies of remote files. While they exceed Options.CacheBytes or the disk is
// full, it evicts the least recently used ones that are not pinned.
type cache struct {
	o *Options

	mu      sync.Mutex
	entries map[string]*entry
	idle    list.List // of the entries without pins, least recently used first
	bytes   int64
}

type entry struct {
	path string

	// guarded by cache.mu
	pins int
	idle *list.Element
	size int64 // 0 if there is no file; changes only under filling too

	filling  chan struct{} // a lock that guards verified
	verified bool          // this process has written or checked the file
}

// openCache adopts the files of an earlier process, and removes incomplete ones.
func openCache(o *Options) (*cache, error) {
	c := &cache{o: o, entries: map[string]*entry{}}
	paths, err := o.Cache.List(manifest.DataFolder)
	for _, path := range paths {
		if !manifest.IsDataFile(path) {
			continue
		}
		e := c.pin(path)
		if !o.EmptyCache && !strings.HasSuffix(path, ".tmp") {
			c.resize(e, c.sizeOnDisk(path))
		}
		c.unpin(e)
	}
	return c, err
}

func (c *cache) sizeOnDisk(path string) int64 {
	r, err := c.o.Cache.Open(path)
	if err != nil {
		return 0
	}
	defer r.Close()
	return r.Size()
}

// pin returns the entry of a path, which is not evicted until unpin. It may have no file yet.
func (c *cache) pin(path string) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[path]
	if e == nil {
		e = &entry{path: path, filling: make(chan struct{}, 1)}
		c.entries[path] = e
	} else if e.pins == 0 {
		c.idle.Remove(e.idle)
	}
	e.pins++
	return e
}

// unpin releases entries, and enforces the size limit.
func (c *cache) unpin(entries ...*entry) {
	c.mu.Lock()
	for _, e := range entries {
		if e.pins--; e.pins > 0 {
			continue
		}
		if e.idle = c.idle.PushBack(e); e.size == 0 {
			c.evict(e)
		}
	}
	c.mu.Unlock()
	c.shrink(0)
}

// shrink evicts files until extra bytes fit, or only pinned files remain.
func (c *cache) shrink(extra int64) {
	limit := c.o.CacheBytes - extra
	if c.o.Room() != nil {
		limit = 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for n := c.idle.Len(); n > 0 && c.bytes > limit; n-- {
		c.evict(c.idle.Front().Value.(*entry))
	}
}

// evict removes an entry without pins, and reports whether it did. The caller holds mu.
func (c *cache) evict(e *entry) bool {
	if err := c.o.Cache.Delete(e.path); err != nil {
		c.o.Logger.Warn("cached data file not removed", "error", err)
		c.idle.MoveToBack(e.idle)
		return false
	}
	c.idle.Remove(e.idle)
	delete(c.entries, e.path)
	c.bytes -= e.size
	return true
}

// remove evicts a file unless it is pinned, and reports whether it is gone.
func (c *cache) remove(path string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[path]
	return e == nil || e.pins == 0 && c.evict(e)
}

// fill calls load unless a pinned entry has a verified file. load provides one and returns its size.
func (c *cache) fill(ctx context.Context, e *entry, load func() (int64, error)) error {
	select {
	case e.filling <- struct{}{}:
		defer func() { <-e.filling }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if e.verified && c.sizeOnDisk(e.path) == e.size { // the file may have been deleted or truncated
		return nil
	}
	size, err := load()
	if e.verified = err == nil; err != nil {
		size = 0
	}
	c.resize(e, size)
	return err
}

func (c *cache) resize(e *entry, size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes, e.size = c.bytes+size-e.size, size
}

func (c *cache) has(path string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[path] != nil && c.entries[path].size > 0
}

func (c *cache) paths() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.entries))
}

func (c *cache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}
