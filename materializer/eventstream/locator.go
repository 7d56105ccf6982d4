package eventstream

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Locator is what the state keeps of an evicted event. Its row is in a data file, at Offset.
type Locator struct {
	Key    []byte
	Offset log.Offset
}

// block has the locators of the events whose keys differ only in the last byte, in key order. See
// materializer/FORMAT.md for its encoding.
type block []slot

type slot struct {
	last   byte // of the key
	offset log.Offset
}

const partitionBytes = 2

func withPartition(p log.PartitionID, key []byte) []byte {
	return append(binary.BigEndian.AppendUint16(make([]byte, 0, partitionBytes+len(key)+1), uint16(p)), key...)
}

// blockOf returns the key of an event's block, and the event's place in it.
func blockOf(p log.PartitionID, event []byte) (key []byte, last byte) {
	key = withPartition(p, event)
	return key[:len(key)-1], key[len(key)-1]
}

// eachSlot visits the slots of an encoded block until visit returns false.
func eachSlot(raw []byte, visit func(slot) bool) error {
	d := codec.Decoder{Src: raw}
	for next, offset := byte(0), log.Offset(0); len(d.Src) > 0; next++ {
		n := d.Uvarint()
		if n&1 != 0 {
			next = d.Byte()
		}
		if d.Bad {
			return fmt.Errorf("offsets of evicted events: %w", row.ErrDamaged)
		}
		if offset += log.Offset(n >> 1); !visit(slot{next, offset}) {
			break
		}
	}
	return nil
}

func decodeBlock(raw []byte) (block, error) {
	b := make(block, 0, min(len(raw), 255)+1)
	err := eachSlot(raw, func(s slot) bool {
		b = append(b, s)
		return true
	})
	return b, err
}

// encode returns nil for an empty block. Within a stream, offsets ascend with versions.
func (b block) encode() (raw []byte) {
	next, offset := byte(0), log.Offset(0)
	for _, s := range b {
		if n := uint64(s.offset-offset) << 1; s.last == next {
			raw = binary.AppendUvarint(raw, n)
		} else {
			raw = append(binary.AppendUvarint(raw, n|1), s.last)
		}
		next, offset = s.last+1, s.offset
	}
	return raw
}

func (b block) search(last byte) (int, bool) {
	return slices.BinarySearchFunc(b, last, func(s slot, last byte) int { return cmp.Compare(s.last, last) })
}

// offsetIn looks for an event in an encoded block.
func offsetIn(raw []byte, last byte) (at log.Offset, found bool, _ error) {
	err := eachSlot(raw, func(s slot) bool {
		if found = s.last == last; found {
			at = s.offset
		}
		return s.last < last
	})
	return at, found, err
}

// Locate returns the offset of an event if it is evicted. The table must have catalog.Table.Evicts.
func Locate(r storage.Reader, p log.Partition, event []byte) (_ log.Offset, found bool, _ error) {
	key, last := blockOf(p.ID, event)
	raw, err := r.Value(statekey.Evicted(p.Table), key)
	if err != nil && !errors.Is(err, storage.ErrNotFound) {
		return 0, false, err
	}
	return offsetIn(raw, last)
}

// Locators yields the evicted events in a range of keys, in the order of the range. The table must have
// catalog.Table.Evicts. An error ends it.
func Locators(r storage.Reader, p log.Partition, keys storage.Range) iter.Seq2[Locator, error] {
	// A bound may be a whole key, which is longer than that of its block.
	blocks := storage.Range{Start: withPartition(p.ID, keys.Start), End: withPartition(p.ID+1, nil), Reverse: keys.Reverse}
	if keys.End != nil {
		blocks.End = withPartition(p.ID, keys.End)
	}
	return func(yield func(Locator, error) bool) {
		blocks := blocks
		var err error
		if blocks.Start, err = firstBlock(r, p.Table, blocks.Start); err != nil {
			yield(Locator{}, err)
			return
		}
		for e, err := range r.Scan(statekey.Evicted(p.Table), blocks) {
			var b block
			if err == nil {
				b, err = decodeBlock(e.Value)
			}
			if err != nil {
				yield(Locator{}, err)
				return
			}
			if !b.each(e.Key[partitionBytes:], keys, yield) {
				return
			}
		}
	}
}

// firstBlock returns the key of the block that is a prefix of start, or else start. No key of a block is
// a prefix of another, so only the last one before start can be.
func firstBlock(r storage.Reader, t log.TableID, start []byte) ([]byte, error) {
	for e, err := range r.Scan(statekey.Evicted(t), storage.Range{End: start, Reverse: true}) {
		if err == nil && bytes.HasPrefix(start, e.Key) {
			return start[:len(e.Key)], nil
		}
		return start, err
	}
	return start, nil
}

// each yields the locators within keys, and reports whether the caller wants more.
func (b block) each(prefix []byte, keys storage.Range, yield func(Locator, error) bool) bool {
	if keys.Reverse {
		slices.Reverse(b)
	}
	for _, s := range b {
		key := append(slices.Clip(prefix), s.last)
		within := bytes.Compare(key, keys.Start) >= 0 && (keys.End == nil || bytes.Compare(key, keys.End) < 0)
		if within && !yield(Locator{key, s.offset}, nil) {
			return false
		}
	}
	return true
}
