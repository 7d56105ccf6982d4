package http

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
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
	Replayed     bool
	Unknown      bool // it is unknown whether the next chunk was stored too
}

// PartitionOffsets is the range of offsets that the rows of an input received in a partition.
type PartitionOffsets struct {
	Partition log.PartitionID
	wire.OffsetRange
}

func (k *Result) add(w outcome) {
	k.Batches++
	k.Position = k.Position.Max(w.receipt.Position)
	k.Replayed = w.receipt.Replayed
	for i, a := range w.receipt.Applied {
		if !a.Done || i >= len(w.chunk.batch.Mutations) {
			continue
		}
		partition := w.chunk.batch.Mutations[i].Partition
		aside := w.chunk.rejected[i]
		// The original request may have generated different keys, or rejected the row.
		if w.receipt.Replayed {
			partition, aside = a.Partition, aside || a.Partition.Table != partition.Table
		}
		if aside {
			if k.Rejected++; k.Rejected <= ChunkRows {
				k.RejectedRows = append(k.RejectedRows, w.chunk.first+int64(i))
			}
			continue
		}
		k.Rows++
		k.addOffset(partition.ID, uint64(a.Offset))
	}
}

func (k *Result) addOffset(p log.PartitionID, offset uint64) {
	at, ok := slices.BinarySearchFunc(k.Offsets, p, func(o PartitionOffsets, p log.PartitionID) int { return cmp.Compare(o.Partition, p) })
	if !ok {
		k.Offsets = slices.Insert(k.Offsets, at, PartitionOffsets{p, wire.OffsetRange{First: offset, Last: offset}})
	}
	r := &k.Offsets[at]
	r.First, r.Last = min(r.First, offset), max(r.Last, offset)
}

// append appends what reply returns as JSON. Nearly all replies are written so: to have encoding/json
// do it takes longer than to read a small body.
func (k *Result) append(dst []byte, position log.Position) []byte {
	dst = strconv.AppendInt(append(dst, `{"row_count":`...), k.Rows, 10)
	dst = appendString(append(dst, `,"position":`...), position.String())
	dst = append(dst, `,"offsets":{`...)
	for i, o := range k.Offsets {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(append(dst, '"'), int64(o.Partition), 10)
		dst = strconv.AppendUint(append(dst, `":{"first":`...), o.First, 10)
		dst = append(strconv.AppendUint(append(dst, `,"last":`...), o.Last, 10), '}')
	}
	dst = strconv.AppendInt(append(dst, `},"batches":`...), int64(k.Batches), 10)
	if k.Rejected > 0 {
		dst = strconv.AppendInt(append(dst, `,"rejected":`...), k.Rejected, 10)
	}
	if len(k.RejectedRows) > 0 {
		dst = append(append(dst, `,"rejected_rows":`...), encode(k.RejectedRows)...)
	}
	if len(k.Warnings) > 0 {
		dst = append(append(dst, `,"warnings":`...), encode(k.Warnings)...)
	}
	return append(dst, '}')
}

// reply says what is kept as the client sees it.
func (k *Result) reply() wire.WriteReply {
	offsets := make(map[string]wire.OffsetRange, len(k.Offsets))
	for _, o := range k.Offsets {
		offsets[strconv.Itoa(int(o.Partition))] = o.OffsetRange
	}
	w := wire.WriteReply{RowCount: k.Rows, Offsets: offsets, Batches: k.Batches, Rejected: k.Rejected, RejectedRows: k.RejectedRows}
	w.Warnings = k.Warnings
	if !k.Position.IsZero() {
		w.Position = k.Position.String()
	}
	return w
}

// etag is the version of the one row that was written, "" if there is not one.
func (k *Result) etag() string {
	if k.Rows != 1 || len(k.Offsets) == 0 {
		return ""
	}
	return etagOf(log.Offset(k.Offsets[0].First))
}

// hint says how to go on after a body that was not stored whole.
func (k *Result) hint() string {
	switch {
	case k.Unknown:
		return fmt.Sprintf("whether rows after the first %d were stored is unknown: send the whole body again with the same Idempotency-Key", k.Rows)
	case k.Rows > 0:
		return fmt.Sprintf("the first %d rows are stored: send the rest, or the whole body again with the same Idempotency-Key", k.Rows)
	}
	return ""
}
