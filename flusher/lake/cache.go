package lake

import (
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// sized is a value that knows roughly how many bytes it uses.
type sized interface{ size() int }

// cache keeps the most recently used values up to a total size, and the newest one in any case.
type cache[K comparable, V sized] struct {
	mu     sync.Mutex
	values *simplelru.LRU[K, V]
	free   int
}

func newCache[K comparable, V sized](bytes int) *cache[K, V] {
	c := &cache[K, V]{free: bytes}
	c.values, _ = simplelru.NewLRU(math.MaxInt, func(_ K, v V) { c.free += v.size() }) // the size is valid
	return c
}

func (c *cache[K, V]) get(key K) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.values.Get(key)
}

func (c *cache[K, V]) put(key K, v V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.values.Remove(key)
	c.values.Add(key, v)
	for c.free -= v.size(); c.free < 0 && c.values.Len() > 1; {
		c.values.RemoveOldest()
	}
}
