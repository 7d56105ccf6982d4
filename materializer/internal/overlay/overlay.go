// Package overlay holds the uncommitted writes of a step, and the memory of their keys and rows.
package overlay

import (
	"bytes"
	"hash/maphash"
	"iter"
	"math/bits"
	"slices"

	"kalamlog.dev/kalam/log"
)

// Overlay holds what a step has written but not committed, so that its later mutations see its
// earlier ones, and can take back the writes of a batch that is refused half way.
//
// It is a list of the writes with a hash table over it. A map would take three lookups for each write,
// one of them for what to put back.
type Overlay struct {
	writes []Write // in their order
	marked int     // so many are final

	// by the low bits of a hash: the number of the newest write that has them, from 1
	newest []int32

	seed  maphash.Seed
	Arena Arena
}

// Write is a write.
type Write struct {
	Partition  log.Partition
	Key, Value []byte // value is nil if the key was deleted
	hash       uint32
	before     int32 // what overlay.newest had for the hash, 0 for none
}

// MaxIdleWrites is for how many writes a step keeps its memory.
const MaxIdleWrites = 1 << 14

// Reset removes all writes. It must precede the first one.
func (o *Overlay) Reset() {
	if o.newest == nil || len(o.newest) > MaxIdleWrites {
		o.writes, o.newest, o.seed = nil, make([]int32, 64), maphash.MakeSeed()
	}
	o.marked = 0
	o.Rollback()
	o.Arena.reset()
}

func (o *Overlay) hash(p log.Partition, key []byte) uint32 {
	return uint32(maphash.Bytes(o.seed, key)) + uint32(p.Table)<<4 + uint32(p.ID)
}

func (o *Overlay) slot(hash uint32) *int32 { return &o.newest[hash&uint32(len(o.newest)-1)] }

// find returns the newest write of a key, nil if there is none.
func (o *Overlay) find(p log.Partition, key []byte) *Write {
	if len(o.writes) == 0 {
		return nil
	}
	hash := o.hash(p, key)
	for n := *o.slot(hash); n > 0; n = o.writes[n-1].before {
		if w := &o.writes[n-1]; w.hash == hash && w.Partition == p && bytes.Equal(w.Key, key) {
			return w
		}
	}
	return nil
}

// Lookup returns the overlaid value, nil for a deleted key; ok is false if the step has not written
// the key.
func (o *Overlay) Lookup(p log.Partition, key []byte) (value []byte, ok bool) {
	if w := o.find(p, key); w != nil {
		return w.Value, true
	}
	return nil, false
}

// Set overlays value, which it keeps; nil marks the key as deleted.
func (o *Overlay) Set(p log.Partition, key, value []byte) {
	o.Reserve(1)
	o.writes = append(o.writes, Write{Partition: p, Key: o.Arena.Copy(key), Value: value, hash: o.hash(p, key)})
	o.link(len(o.writes) - 1)
}

// Reserve makes room for more writes.
func (o *Overlay) Reserve(more int) {
	n := len(o.writes) + more
	if n <= len(o.newest)/2 {
		return
	}
	o.newest = make([]int32, 2<<bits.Len(uint(n-1)))
	o.writes = slices.Grow(o.writes, max(more, len(o.writes)))
	for i := range o.writes {
		o.link(i)
	}
}

// link makes write i the newest one with its hash.
func (o *Overlay) link(i int) {
	slot := o.slot(o.writes[i].hash)
	o.writes[i].before, *slot = *slot, int32(i+1)
}

// Mark makes the writes so far final: rollback takes back later ones only.
func (o *Overlay) Mark() { o.marked = len(o.writes) }

// Rollback takes back the writes since the last mark.
func (o *Overlay) Rollback() {
	for i := len(o.writes) - 1; i >= o.marked; i-- {
		*o.slot(o.writes[i].hash) = o.writes[i].before
	}
	clear(o.writes[o.marked:])
	o.writes = o.writes[:o.marked]
}

// In yields what the step has written in a partition: keys with their newest values, nil for deleted
// ones.
func (o *Overlay) In(p log.Partition) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for i := range o.writes {
			if w := &o.writes[i]; w.Partition == p && o.find(p, w.Key) == w && !yield(w.Key, w.Value) {
				return
			}
		}
	}
}

// Writes returns all writes in their order. The caller must not change them.
func (o *Overlay) Writes() []Write { return o.writes }

// Free releases the writes and the hash table. Reset must precede the next write.
func (o *Overlay) Free() { o.writes, o.newest = nil, nil }
