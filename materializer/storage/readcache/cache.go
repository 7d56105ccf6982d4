// Package readcache keeps the values and short ranges that queries have read from a store. A lookup
// in it costs a fraction of a seek in an LSM tree, even if all blocks of the tree are in memory.
//
// Commits are numbered, and each record has the number of the snapshot from which it was read. A
// commit removes nothing. Before it becomes visible, it stores its number in the stamps of its keys.
// A record is valid for a snapshot if its stamp is not newer than either of them. Keys share
// stamps by their hashes, so a collision only causes a miss.
package readcache

import (
	"bytes"
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/VictoriaMetrics/fastcache"

	"kalamlog.dev/kalam/materializer/storage"
)

// MinBytes is the size of the smallest cache.
const MinBytes = 48 << 20

// prefixLengths lists the prefixes of a key that have stamps, the longest first. They are the lengths
// of an integer in an index and in a primary key. Other ranges depend on their whole partition.
var prefixLengths = [...]int{9, 8}

// Cache is safe for concurrent use.
type Cache struct {
	records *fastcache.Cache
	seed    maphash.Seed

	committing sync.Mutex
	version    atomic.Uint64 // of the last visible commit
	partitions *[1 << 12]partition
	stamps     *[1 << 19]atomic.Uint64
}

// partition has the stamps of all partitions with one hash.
type partition struct {
	written atomic.Uint64 // the last commit to any key
	cleared atomic.Uint64 // the last commit that did not stamp its keys
	read    atomic.Bool   // since cleared was set
}

// New returns a cache of about the given size, which it allocates as it fills.
func New(size int64) *Cache {
	return &Cache{
		records: fastcache.New(int(size / 3 * 2)), // the rest is for their index
		seed:    maphash.MakeSeed(), partitions: new([1 << 12]partition), stamps: new([1 << 19]atomic.Uint64),
	}
}

// Close releases the records.
func (c *Cache) Close() { c.records.Reset() }

// Version returns the number of the last commit. It must be called before a snapshot is taken.
func (c *Cache) Version() uint64 { return c.version.Load() }

func (c *Cache) partition(hash uint64) *partition {
	return &c.partitions[hash%uint64(len(c.partitions))]
}

func (c *Cache) stamp(partitionHash uint64, prefix []byte) *atomic.Uint64 {
	return &c.stamps[(partitionHash^maphash.Bytes(c.seed, prefix))%uint64(len(c.stamps))]
}

// Commit calls apply, which makes some writes visible. writes lists their partitions and keys. A nil
// key stands for all keys.
func (c *Cache) Commit(writes func(each func(partition, key []byte)), apply func() error) error {
	c.committing.Lock()
	defer c.committing.Unlock()
	version := c.version.Load() + 1
	writes(func(name, key []byte) { c.invalidate(maphash.Bytes(c.seed, name), key, version) })
	defer c.version.Store(version)
	return apply()
}

func (c *Cache) invalidate(hash uint64, key []byte, version uint64) {
	p := c.partition(hash)
	if p.cleared.Load() == version {
		return
	}
	p.written.Store(version)
	if key == nil || !p.read.Load() {
		p.cleared.Store(version)
		p.read.Store(false)
		return
	}
	c.stamp(hash, key).Store(version)
	for _, n := range prefixLengths {
		if n < len(key) {
			c.stamp(hash, key[:n]).Store(version)
		}
	}
}

// unchanged reports whether no commit after version has written a key, or one with a stamped prefix.
// A nil prefix stands for all keys.
func (c *Cache) unchanged(name storage.PartitionName, prefix []byte, version uint64) bool {
	hash := maphash.String(c.seed, string(name))
	p := c.partition(hash)
	if !p.read.Load() {
		p.read.Store(true)
	}
	return p.written.Load() <= version || prefix != nil && p.cleared.Load() <= version && c.stamp(hash, prefix).Load() <= version
}

// sharedPrefix returns a stamped prefix of all keys in a range, or nil.
func sharedPrefix(r storage.Range) []byte {
	for _, n := range prefixLengths {
		if len(r.Start) >= n && r.End != nil && (bytes.HasPrefix(r.End, r.Start[:n]) || follows(r.End, r.Start[:n])) {
			return r.Start[:n]
		}
	}
	return nil
}

// follows reports whether key is storage.After(prefix).
func follows(key, prefix []byte) bool {
	last := len(prefix) - 1
	for last >= 0 && prefix[last] == 0xff {
		last--
	}
	return last >= 0 && len(key) == last+1 && key[last] == prefix[last]+1 && bytes.HasPrefix(key, prefix[:last])
}
