// Package keyfilter recognizes keys that were never written, with Bloom filters that grow. Its types
// are not safe for concurrent use.
package keyfilter

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// Set recognizes most new keys without a lookup in the store, which would cost more than all
// else that apply does for an inserted row.
//
// A partition has a filter if it was created since the node started, until other partitions need the
// memory. So the first load of a table is fast. A filter never answers differently than the store
// would, so replicas with different filters have the same state.
type Set[P comparable] struct {
	of    map[P]*Filter
	bytes int
	added uint64 // keys, ever
}

// maxFilterBytes bounds the filters of a group: those of about ten million keys.
const maxFilterBytes = 16 << 20

// Begin starts the filter of a partition that holds nothing.
func (k *Set[P]) Begin(p P) {
	k.End(p)
	if k.of == nil {
		k.of = make(map[P]*Filter)
	}
	k.of[p] = &Filter{used: k.added}
}

// Of returns the filter of a partition, or nil.
func (k *Set[P]) Of(p P) *Filter { return k.of[p] }

// End forgets a partition.
func (k *Set[P]) End(p P) {
	if f := k.of[p]; f != nil {
		k.bytes -= f.bytes()
		f.layers, f.ended = nil, true
		delete(k.of, p)
	}
}

// Reset forgets all partitions.
func (k *Set[P]) Reset() { *k = Set[P]{} }

// Add notes that a key is written to the partition of f, which may be nil.
func (k *Set[P]) Add(f *Filter, key []byte) {
	if f == nil || f.ended {
		return
	}
	k.added++
	f.used = k.added
	if f.room == 0 {
		layer := f.nextLayer()
		k.makeRoom(lineBytes * layer)
		if f.ended {
			return
		}
		k.bytes += lineBytes * layer
	}
	f.insert(key)
}

// makeRoom forgets the partitions that were written to longest ago until n more bytes fit.
func (k *Set[P]) makeRoom(n int) {
	for k.bytes+n > maxFilterBytes && len(k.of) > 0 {
		var oldest P
		used := uint64(math.MaxUint64)
		for p, f := range k.of {
			if f.used < used {
				oldest, used = p, f.used
			}
		}
		k.End(oldest)
	}
}

// Filter remembers the keys that were ever written to a partition. It may take a new key for one
// of them, never the reverse.
type Filter struct {
	layers []filterLayer // each longer than the one before
	room   int           // keys that the last layer still takes
	used   uint64        // when it took its last key, counted in keys of all filters
	ended  bool          // it knows nothing any more
}

// filterLayer has the keys of a stretch of time. Each of its blocks is a Bloom filter of its own and as
// long as a line of the processor's cache: a question costs one access to memory.
type filterLayer struct {
	blocks []filterBlock

	// of the Prefix of its keys: those that come in order are not looked for in earlier layers
	least, most uint64
}

// filterBlock has one bit of each of its keys in every word.
type filterBlock [8]uint64

// A new key that is taken for a known one costs as much as a hundred others. Small layers take little
// memory, so there are few of them, and they are left emptier: one errs for 0.03 % of the new keys, a
// large one for 0.5 %.
const (
	firstLayer = 1 << 7  // blocks
	largeLayer = 1 << 12 // from so many on

	keysPerSmallBlock = 24
	keysPerLargeBlock = 41
	lineBytes         = 64
)

// nextLayer returns how many blocks the next layer has.
func (f *Filter) nextLayer() int {
	if len(f.layers) == 0 {
		return firstLayer
	}
	last := len(f.layers[len(f.layers)-1].blocks)
	return max(2*last, min(4*last, largeLayer))
}

func (f *Filter) grow(blocks int) {
	f.layers = append(f.layers, filterLayer{blocks: make([]filterBlock, blocks), least: math.MaxUint64})
	if f.room = blocks * keysPerLargeBlock; blocks < largeLayer {
		f.room = blocks * keysPerSmallBlock
	}
}

func (f *Filter) bytes() (n int) {
	for i := range f.layers {
		n += lineBytes * len(f.layers[i].blocks)
	}
	return n
}

func (f *Filter) insert(key []byte) {
	if f.room == 0 {
		f.grow(f.nextLayer())
	}
	layer, prefix, hash := &f.layers[len(f.layers)-1], Prefix(key), xxhash.Sum64(key)
	layer.least, layer.most = min(layer.least, prefix), max(layer.most, prefix)
	block := layer.blockOf(hash)
	for i := range block {
		block[i] |= 1 << (hash & 63)
		hash >>= 6
	}
	f.room--
}

// IsNew reports whether key was surely never written. A nil filter never knows.
func (f *Filter) IsNew(key []byte) bool {
	if f == nil || f.ended {
		return false
	}
	prefix, hash := Prefix(key), xxhash.Sum64(key)
	for i := range f.layers {
		if layer := &f.layers[i]; layer.least <= prefix && prefix <= layer.most && layer.blockOf(hash).has(hash) {
			return false
		}
	}
	return true
}

// has looks at all words at once. With a branch that it cannot foresee for each, the processor would
// wait for the block of one layer before it asks for that of the next.
func (b *filterBlock) has(hash uint64) bool {
	low := b[0] >> (hash & 63) & (b[1] >> (hash >> 6 & 63)) & (b[2] >> (hash >> 12 & 63)) & (b[3] >> (hash >> 18 & 63))
	high := b[4] >> (hash >> 24 & 63) & (b[5] >> (hash >> 30 & 63)) & (b[6] >> (hash >> 36 & 63)) & (b[7] >> (hash >> 42 & 63))
	return low&high&1 != 0
}

// blockOf returns the block that a hash belongs to by its high bits. The low ones choose bits in it.
func (l *filterLayer) blockOf(hash uint64) *filterBlock {
	n, _ := bits.Mul64(hash, uint64(len(l.blocks)))
	return &l.blocks[n]
}

// Prefix returns a number that is less for one key than for another only if the key is.
func Prefix(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var first [8]byte
	copy(first[:], key)
	return binary.BigEndian.Uint64(first[:])
}
