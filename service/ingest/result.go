package ingest

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Result describes the rows of an input that have been stored so far.
type Result struct {
	Rows         int64
	Rejected     int64   // rows diverted to the rejects table
	RejectedRows []int64 // the row numbers of the first ChunkRows of them
	Warnings     []string
	Batches      int
	Position     log.Position
	Offsets      []PartitionOffsets // sorted by partition
	First        []mutation.Applied // the first ChunkRows stored rows, if Loader.KeepFirst is set
	Replayed     bool
	Unknown      bool // it is unknown whether the next chunk was stored too
}

// PartitionOffsets is the range of offsets that the rows of an input received in a partition.
type PartitionOffsets struct {
	Partition   log.PartitionID
	First, Last uint64 // inclusive
}

func (res *Result) add(w outcome, keepFirst bool) {
	res.Batches++
	res.Position = res.Position.Max(w.receipt.Position)
	res.Replayed = w.receipt.Replayed
	for i, a := range w.receipt.Applied {
		if !a.Done || i >= len(w.chunk.batch.Mutations) {
			continue
		}
		partition := w.chunk.batch.Mutations[i].Partition
		rejected := w.chunk.rejected[i]
		// The original request may have rejected the row. It or a trigger may have chosen another key.
		if w.receipt.Replayed || a.Partition.Table == partition.Table {
			partition, rejected = a.Partition, rejected || a.Partition.Table != partition.Table
		}
		if rejected {
			if res.Rejected++; res.Rejected <= ChunkRows {
				res.RejectedRows = append(res.RejectedRows, w.chunk.first+int64(i))
			}
			continue
		}
		if res.Rows++; keepFirst && res.Rows <= ChunkRows {
			a.Partition = partition
			res.First = append(res.First, a)
		}
		res.addOffset(partition.ID, uint64(a.Offset))
	}
}

func (res *Result) addOffset(p log.PartitionID, offset uint64) {
	at, ok := slices.BinarySearchFunc(res.Offsets, p, func(o PartitionOffsets, p log.PartitionID) int { return cmp.Compare(o.Partition, p) })
	if !ok {
		res.Offsets = slices.Insert(res.Offsets, at, PartitionOffsets{Partition: p, First: offset, Last: offset})
	}
	r := &res.Offsets[at]
	r.First, r.Last = min(r.First, offset), max(r.Last, offset)
}
