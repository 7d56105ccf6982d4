package duck

import "kalamlog.dev/kalam/log"

// A block holds one bit for each of blockSize consecutive offsets. live.c reads it.
const (
	blockShift = 16
	blockSize  = 1 << blockShift
)

type block [blockSize / 64]uint64

// deadSet is an immutable set of the flushed offsets whose rows are no longer live. A set that with
// has returned shares unchanged blocks with the set that it was made from. A nil set is empty.
type deadSet struct {
	// partitions is indexed by partition, then by offset / blockSize. Blocks that are nil or
	// missing are empty.
	partitions [][]*block
}

// with returns a set that contains the offsets of d and of more.
func (d *deadSet) with(more offsets) *deadSet {
	next := &deadSet{}
	if d != nil {
		next.partitions = append(next.partitions, d.partitions...)
	}
	for p, bits := range more {
		for int(p) >= len(next.partitions) {
			next.partitions = append(next.partitions, nil)
		}
		blocks := append([]*block{}, next.partitions[p]...)
		own := map[uint64]bool{}
		for it := bits.Iterator(); it.HasNext(); {
			at := it.Next()
			i := at >> blockShift
			for i >= uint64(len(blocks)) {
				blocks = append(blocks, nil)
			}
			if !own[i] {
				own[i] = true
				blocks[i] = blocks[i].clone()
			}
			bit := at % blockSize
			blocks[i][bit/64] |= 1 << (bit % 64)
		}
		next.partitions[p] = blocks
	}
	return next
}

func (b *block) clone() *block {
	if b == nil {
		return new(block)
	}
	return new(*b)
}

// block returns the block with the given number, nil if it is empty.
func (d *deadSet) block(p log.PartitionID, number uint64) *block {
	if d == nil || int(p) >= len(d.partitions) || number >= uint64(len(d.partitions[p])) {
		return nil
	}
	return d.partitions[p][number]
}

// touches reports whether the set contains an offset in [first, last] of a partition.
func (d *deadSet) touches(p log.PartitionID, first, last log.Offset) bool {
	for number := uint64(first) >> blockShift; number <= uint64(last)>>blockShift; number++ {
		b := d.block(p, number)
		if b == nil {
			continue
		}
		from, to := uint64(0), uint64(blockSize-1)
		if number == uint64(first)>>blockShift {
			from = uint64(first) % blockSize
		}
		if number == uint64(last)>>blockShift {
			to = uint64(last) % blockSize
		}
		if b.any(from, to) {
			return true
		}
	}
	return false
}

// any reports whether one of the bits from to to is set, both included.
func (b *block) any(from, to uint64) bool {
	for w := from / 64; w <= to/64; w++ {
		bits := b[w]
		if w == from/64 {
			bits &= ^uint64(0) << (from % 64)
		}
		if w == to/64 {
			bits &= ^uint64(0) >> (63 - to%64)
		}
		if bits != 0 {
			return true
		}
	}
	return false
}
