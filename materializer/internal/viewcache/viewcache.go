// Package viewcache keeps the operator state of views in memory across commits.
package viewcache

import (
	"kalamlog.dev/kalam/materializer/internal/keyfilter"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/storage"
)

// Limits of a Cache, in bytes.
const (
	maxBytes       = 8 << 20
	cachedOverhead = 80 // for each key
)

// Cache answers reads of the operator state of views without the store: those of keys that were
// read before, and those of keys that were never written. It always agrees with the store, and so
// belongs to the step of a group, which alone sees all writes.
type Cache struct {
	states  map[storage.PartitionName]*cachedState
	bytes   int
	filters keyfilter.Set[storage.PartitionName]
}

// cachedState is a storage.Reader for the state of one generation.
type cachedState struct {
	storage.Reader
	cache  *Cache
	values map[string][]byte
	keys   *keyfilter.Filter
}

// state returns nil if name is not the partition of a generation.
func (c *Cache) state(name storage.PartitionName) *cachedState {
	if c.states[name] == nil && statekey.IsGeneration(name) {
		if c.states == nil {
			c.states = map[storage.PartitionName]*cachedState{}
		}
		c.states[name] = &cachedState{cache: c, values: map[string][]byte{}}
	}
	return c.states[name]
}

// Create notes that a partition is new.
func (c *Cache) Create(name storage.PartitionName) {
	if s := c.state(name); s != nil {
		c.filters.Begin(name)
		s.keys = c.filters.Of(name)
	}
}

// Drop forgets a partition.
func (c *Cache) Drop(name storage.PartitionName) {
	c.filters.End(name)
	delete(c.states, name)
}

// Reader returns r with the cache in front of it, for one partition.
func (c *Cache) Reader(name storage.PartitionName, r storage.Reader) storage.Reader {
	s := c.state(name)
	if s == nil {
		return r
	}
	s.Reader = r
	return s
}

// Writer returns b with the cache behind it, for one partition. It retains values.
func (c *Cache) Writer(name storage.PartitionName, b storage.Batch) storage.Batch {
	if s := c.states[name]; s != nil {
		return cachedBatch{b, s}
	}
	return b
}

// grow accounts for a change of size, and forgets all values if they exceed the limit.
func (c *Cache) grow(bytes int) {
	if c.bytes += bytes; c.bytes <= maxBytes {
		return
	}
	c.bytes = 0
	for _, s := range c.states {
		s.values = map[string][]byte{}
	}
}

// Value implements storage.Reader, except that the caller must not modify the result.
func (s *cachedState) Value(name storage.PartitionName, key []byte) ([]byte, error) {
	if value, ok := s.values[string(key)]; ok {
		return value, nil
	}
	if s.keys.IsNew(key) {
		return nil, storage.ErrNotFound
	}
	value, err := s.Reader.Value(name, key)
	if err == nil {
		s.values[string(key)] = value
		s.cache.grow(cachedOverhead + len(key) + cap(value))
	}
	return value, err
}

// cachedBatch passes the writes to one partition to its cache.
type cachedBatch struct {
	storage.Batch
	state *cachedState
}

// Put implements storage.Batch.
func (b cachedBatch) Put(name storage.PartitionName, key, value []byte) {
	b.Batch.Put(name, key, value)
	s := b.state
	if old, ok := s.values[string(key)]; ok {
		s.values[string(key)] = value
		s.cache.grow(cap(value) - cap(old))
	} else if s.keys.IsNew(key) {
		s.cache.filters.Add(s.keys, key)
	}
}

// Delete implements storage.Batch.
func (b cachedBatch) Delete(name storage.PartitionName, key []byte) {
	b.Batch.Delete(name, key)
	delete(b.state.values, string(key))
}

// DropPartition implements storage.Batch.
func (b cachedBatch) DropPartition(name storage.PartitionName) {
	b.Batch.DropPartition(name)
	clear(b.state.values)
}
