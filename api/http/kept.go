package http

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
)

// kept is what has been stored of a body so far.
type kept struct {
	rows         int64
	rejected     int64   // rows that went to the table of rejects
	rejectedRows []int64 // the numbers in the body of the first chunkRows of them
	warnings     []string
	batches      int
	position     log.Position
	offsets      []partitionOffsets // ascending
	replayed     bool
	unknown      bool // whether the chunk after these rows was stored too
}

// partitionOffsets are the offsets that a body's rows got in a partition.
type partitionOffsets struct {
	partition log.PartitionID
	wire.OffsetRange
}

func (k *kept) add(w written) {
	k.batches++
	k.position = k.position.Max(w.receipt.Position)
	k.replayed = w.receipt.Replayed
	for i, a := range w.receipt.Applied {
		if !a.Done || i >= len(w.chunk.batch.Mutations) {
			continue
		}
		partition := w.chunk.batch.Mutations[i].Partition
		aside := w.chunk.aside[i]
		if w.receipt.Replayed { // the first time, keys may have been generated otherwise, and the row refused
			partition, aside = a.Partition, aside || a.Partition.Table != partition.Table
		}
		if aside {
			if k.rejected++; k.rejected <= chunkRows {
				k.rejectedRows = append(k.rejectedRows, w.chunk.first+int64(i))
			}
			continue
		}
		k.rows++
		k.note(partition.ID, uint64(a.Offset))
	}
}

func (k *kept) note(p log.PartitionID, offset uint64) {
	at, ok := slices.BinarySearchFunc(k.offsets, p, func(o partitionOffsets, p log.PartitionID) int { return cmp.Compare(o.partition, p) })
	if !ok {
		k.offsets = slices.Insert(k.offsets, at, partitionOffsets{p, wire.OffsetRange{First: offset, Last: offset}})
	}
	r := &k.offsets[at]
	r.First, r.Last = min(r.First, offset), max(r.Last, offset)
}

// append appends what reply returns as JSON. Nearly all replies are written so: to have encoding/json
// do it takes longer than to read a small body.
func (k *kept) append(dst []byte, position log.Position) []byte {
	dst = strconv.AppendInt(append(dst, `{"row_count":`...), k.rows, 10)
	dst = appendString(append(dst, `,"position":`...), position.String())
	dst = append(dst, `,"offsets":{`...)
	for i, o := range k.offsets {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(append(dst, '"'), int64(o.partition), 10)
		dst = strconv.AppendUint(append(dst, `":{"first":`...), o.First, 10)
		dst = append(strconv.AppendUint(append(dst, `,"last":`...), o.Last, 10), '}')
	}
	dst = strconv.AppendInt(append(dst, `},"batches":`...), int64(k.batches), 10)
	if k.rejected > 0 {
		dst = strconv.AppendInt(append(dst, `,"rejected":`...), k.rejected, 10)
	}
	if len(k.rejectedRows) > 0 {
		dst = append(append(dst, `,"rejected_rows":`...), encode(k.rejectedRows)...)
	}
	if len(k.warnings) > 0 {
		dst = append(append(dst, `,"warnings":`...), encode(k.warnings)...)
	}
	return append(dst, '}')
}

// reply says what is kept as the client sees it.
func (k *kept) reply() wire.WriteReply {
	offsets := make(map[string]wire.OffsetRange, len(k.offsets))
	for _, o := range k.offsets {
		offsets[strconv.Itoa(int(o.partition))] = o.OffsetRange
	}
	w := wire.WriteReply{RowCount: k.rows, Offsets: offsets, Batches: k.batches, Rejected: k.rejected, RejectedRows: k.rejectedRows}
	w.Warnings = k.warnings
	if !k.position.IsZero() {
		w.Position = k.position.String()
	}
	return w
}

// etag is the version of the one row that was written, "" if there is not one.
func (k *kept) etag() string {
	if k.rows != 1 || len(k.offsets) == 0 {
		return ""
	}
	return etagOf(log.Offset(k.offsets[0].First))
}

// hint says how to go on after a body that was not stored whole.
func (k *kept) hint() string {
	switch {
	case k.unknown:
		return fmt.Sprintf("whether rows after the first %d were stored is unknown: send the whole body again with the same Idempotency-Key", k.rows)
	case k.rows > 0:
		return fmt.Sprintf("the first %d rows are stored: send the rest, or the whole body again with the same Idempotency-Key", k.rows)
	}
	return ""
}
