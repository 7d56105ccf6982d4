package routine

import (
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/query/postgres/pgdriver"
)

// All caches are emptied when they reach one of these limits. Trees take many times the size of a text.
const (
	maxCaches     = 256
	maxCachedText = 4 << 20
	perEntry      = 128
)

// cache has what the calls with one catalog, role and set of settings share.
type cache struct {
	programs   table[programKey, *program]
	statements table[form, []*statement] // for various types of variables; immutable
}

// table is a map that is safe for concurrent use.
type table[K comparable, V any] struct {
	mu      sync.RWMutex
	entries map[K]V
}

func (t *table[K, V]) get(key K) (V, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	v, ok := t.entries[key]
	return v, ok
}

func (t *table[K, V]) put(key K, v V) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entries == nil {
		t.entries = map[K]V{}
	}
	t.entries[key] = v
}

func (t *table[K, V]) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entries = nil
}

// caches holds the caches of a node.
type caches struct {
	byBasis table[pgdriver.Basis, *cache]
	bytes   atomic.Int64
}

func (all *caches) of(basis pgdriver.Basis) *cache {
	c, ok := all.byBasis.get(basis)
	if !ok {
		c = new(cache)
		all.grow(c, maxCachedText/maxCaches)
		all.byBasis.put(basis, c)
	}
	return c
}

// grow counts a text that was added to c, which a running call keeps even after clear.
func (all *caches) grow(c *cache, bytes int) {
	if all.bytes.Add(int64(bytes+perEntry)) > maxCachedText {
		all.clear()
		c.statements.clear()
	}
}

func (all *caches) clear() {
	all.byBasis.clear()
	all.bytes.Store(0)
}
