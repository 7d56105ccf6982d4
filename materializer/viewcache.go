package materializer

import (
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/storage"
)

// Limits of a viewCache, in bytes.
const (
	maxViewCache   = 8 << 20
	cachedOverhead = 80 // for each key
)

// viewCache answers reads of the operator state of views without the store: those of keys that were
// read before, and those of keys that were never written. It always agrees with the store, and so
// belongs to the step of a group, which alone sees all writes.
type viewCache struct {
	states  map[storage.PartitionName]*cachedState
	bytes   int
	filters keyFilters
	created log.TableID // counts states, to identify their filters
}

// cachedState is a storage.Reader for the state of one generation.
type cachedState struct {
	storage.Reader
	cache  *viewCache
	values map[string][]byte
	part   part // has the filter
}

// state returns nil if name is not the partition of a generation.
func (c *viewCache) state(name storage.PartitionName) *cachedState {
	if c.states[name] == nil && statekey.IsGeneration(name) {
		if c.states == nil {
			c.states = map[storage.PartitionName]*cachedState{}
		}
		c.states[name] = &cachedState{cache: c, values: map[string][]byte{}}
	}
	return c.states[name]
}

// create notes that a partition is new.
func (c *viewCache) create(name storage.PartitionName) {
	if s := c.state(name); s != nil {
		c.created++
		s.part.ID.Table = c.created
		c.filters.begin(s.part.ID)
		s.part.keys = c.filters.of[s.part.ID]
	}
}

func (c *viewCache) drop(name storage.PartitionName) {
	if s := c.states[name]; s != nil {
		c.filters.end(s.part.ID)
		delete(c.states, name)
	}
}

// reader returns r with the cache in front of it, for one partition.
func (c *viewCache) reader(name storage.PartitionName, r storage.Reader) storage.Reader {
	s := c.state(name)
	if s == nil {
		return r
	}
	s.Reader = r
	return s
}

// writer returns b with the cache behind it, for one partition. It retains values.
func (c *viewCache) writer(name storage.PartitionName, b storage.Batch) storage.Batch {
	if s := c.states[name]; s != nil {
		return cachedBatch{b, s}
	}
	return b
}

// grow accounts for a change of size, and forgets all values if they exceed the limit.
func (c *viewCache) grow(bytes int) {
	if c.bytes += bytes; c.bytes <= maxViewCache {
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
	if s.part.keys.isNew(key) {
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
	} else if s.part.keys.isNew(key) {
		s.cache.filters.add(&s.part, key)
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
