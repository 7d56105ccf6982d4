package datafile

import (
	"errors"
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
	all := make([]int64, group.NumRows())
	return all, r.eachValue(group, place, func(i int, v parquet.Value) { all[i] = v.Int64() })
}
