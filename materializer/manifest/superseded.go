package manifest

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// A chunk holds the superseded bits of 1<<chunkBits offsets: one row of system.superseded, 128 KiB
// of bitmap at most.
const chunkBits = 20

const chunkMask = 1<<chunkBits - 1

// chunk numbers the chunks of one partition.
type chunk struct {
	partition log.PartitionID
	number    int64
}

// Offsets holds a set of offsets for each partition. An empty set may be absent.
type Offsets map[log.PartitionID]*roaring64.Bitmap

// Contains reports whether an offset is in the set of p.
func (o Offsets) Contains(p log.PartitionID, at log.Offset) bool {
	return o[p] != nil && o[p].Contains(uint64(at))
}

// Count returns the number of offsets in all sets.
func (o Offsets) Count() (n int64) {
	for _, set := range o {
		n += int64(set.GetCardinality())
	}
	return n
}

// CountIn returns the number of offsets in a range of p.
func (o Offsets) CountIn(p log.PartitionID, r Range) int64 {
	if o[p] == nil {
		return 0
	}
	n := o[p].Rank(uint64(r.Last))
	if r.First > 0 {
		n -= o[p].Rank(uint64(r.First) - 1)
	}
	return int64(n)
}

// readOffsets joins a table's chunks in system.superseded or system.removed.
func readOffsets(v *materializer.View, system, t log.TableID) (Offsets, error) {
	all := Offsets{}
	err := scan(v, system, t, func(r materializer.KeyedRow) error {
		p := log.PartitionID(r.Row.Column(supersededPartition).Int())
		bits, err := decodeBitmap([]byte(r.Row.Column(supersededBitmap).Str()))
		if err != nil {
			return err
		}
		if all[p] == nil {
			all[p] = roaring64.New()
		}
		base := uint64(r.Row.Column(supersededChunk).Int()) << chunkBits
		if base <= math.MaxUint32 { // keeps the run-length encoding
			all[p].Or(roaring64.Roaring32AsRoaring64(roaring.AddOffset(bits, uint32(base))))
			return nil
		}
		it, buf := bits.ManyIterator(), make([]uint64, 4096)
		for n := it.NextMany64(base, buf); n > 0; n = it.NextMany64(base, buf) {
			all[p].AddMany(buf[:n])
		}
		return nil
	})
	return all, err
}

func decodeBitmap(raw []byte) (*roaring.Bitmap, error) {
	bits := roaring.New()
	if _, err := bits.ReadFrom(bytes.NewReader(raw)); err != nil {
		return nil, fmt.Errorf("decode bitmap: %w", err)
	}
	if err := bits.Validate(); err != nil {
		return nil, fmt.Errorf("decode bitmap: %w", err)
	}
	return bits, nil
}

// split cuts offsets into chunks, in order.
func split(superseded map[log.PartitionID]*roaring64.Bitmap) ([]chunk, map[chunk]*roaring.Bitmap) {
	var order []chunk
	chunks := map[chunk]*roaring.Bitmap{}
	buf := make([]uint64, 4096)
	for _, p := range slices.Sorted(maps.Keys(superseded)) {
		var bits *roaring.Bitmap
		it := superseded[p].ManyIterator()
		for n := it.NextMany(buf); n > 0; n = it.NextMany(buf) {
			for _, offset := range buf[:n] {
				c := chunk{partition: p, number: int64(offset >> chunkBits)}
				if len(order) == 0 || order[len(order)-1] != c {
					bits = roaring.New()
					order, chunks[c] = append(order, c), bits
				}
				bits.Add(uint32(offset & chunkMask))
			}
		}
	}
	return order, chunks
}
