package indexing

import (
	"encoding/binary"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Range is a part of the rows that predate an index: those in one partition with keys from From up
// to but excluding To.
type Range struct {
	Index     uint32
	Partition log.Partition
	From, To  []byte // To is nil for the last range
	Rows      int64  // approximate number of indexed rows in the partition after this range
}

// Mutation returns the mutation that adds the range to its index. It changes no row, and indexes
// the rows as they are when it is applied, so it may be repeated.
func (r Range) Mutation() mutation.Mutation {
	task := binary.AppendUvarint(nil, uint64(r.Index))
	task = binary.AppendUvarint(task, uint64(r.Rows))
	if r.To == nil {
		task = append(task, 1)
	} else {
		task = append(append(task, 0), r.To...)
	}
	return mutation.Mutation{Op: mutation.FillIndex, Partition: r.Partition, Schema: 1, Version: mutation.AnyVersion, Key: r.From, Row: task}
}

func decodeRange(m *mutation.Raw) (Range, error) {
	d := codec.Decoder{Src: m.Row}
	r := Range{Index: d.Uint32(), Rows: int64(d.Uvarint()), Partition: m.Partition, From: m.Key}
	if last := d.Byte(); last == 0 {
		r.To = d.Src
	}
	if d.Bad {
		return r, fmt.Errorf("range of an index: %w", row.ErrDamaged)
	}
	return r, nil
}
