package datafile

import (
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/parquet-go/parquet-go"

	"kalamlog.dev/kalam/log"
)

// Address identifies a change of a table.
type Address struct {
	Partition log.PartitionID
	Offset    log.Offset
}

// Offsets yields the address of each row in file order. It reads no other columns.
func (r *Reader) Offsets() iter.Seq2[Address, error] {
	return func(yield func(Address, error) bool) {
		for _, group := range r.file.RowGroups() {
			partitions, err := r.integers(group, partitionPlace)
			offsets, failed := r.integers(group, offsetPlace)
			if err = errors.Join(err, failed); err != nil {
				yield(Address{}, err)
				return
			}
			for i, offset := range offsets {
				if !yield(Address{Partition: log.PartitionID(partitions[i]), Offset: log.Offset(offset)}, nil) {
					return
				}
			}
		}
	}
}

// integers reads a system column of a row group whose values are neither negative nor NULL.
func (r *Reader) integers(group parquet.RowGroup, place int) ([]int64, error) {
	in := parquet.NewColumnChunkValueReader(group.ColumnChunks()[r.layout.system(place)])
	defer in.Close()
	all, buf := make([]int64, 0, group.NumRows()), make([]parquet.Value, readRows)
	for len(all) < cap(all) {
		n, err := in.ReadValues(buf[:min(len(buf), cap(all)-len(all))])
		if err != nil && (n == 0 || !errors.Is(err, io.EOF)) {
			return nil, fmt.Errorf("read Parquet system column: %w", err)
		}
		for _, v := range buf[:n] {
			all = append(all, v.Int64())
		}
	}
	return all, nil
}
