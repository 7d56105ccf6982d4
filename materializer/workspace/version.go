package workspace

import (
	"iter"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/spill"
	"kalamlog.dev/kalam/materializer/storage"
)

// Version is the contents of a Store at one moment. The caller must check File.Err before it accepts
// what it has read.
type Version struct {
	File   *spill.File
	Volume int64 // of the keys, old rows and new rows of the journal, in bytes

	indexes *indexes
	size    int64 // of File
	trees   map[storage.PartitionName]spill.Tree
	counts  map[log.Partition]int
	journal spill.Log
}

// Row is the last change of a row. Only a deletion has Old, and only a row with a primary key has Key.
type Row struct {
	row.Change
	Entry []byte // its place in the order of the scan
	Cut   bool   // Entry has only the beginning of a value
}

// IsEmpty reports whether there are no changes.
func (v *Version) IsEmpty() bool { return len(v.counts) == 0 }

// CountIn returns the number of changes in a partition.
func (v *Version) CountIn(p log.Partition) int { return v.counts[p] }

// Count returns the number of changes of t.
func (v *Version) Count(t *catalog.Table) (n int) {
	for p := range log.PartitionID(t.Partitions) {
		n += v.counts[log.Partition{Table: t.ID, ID: p}]
	}
	return n
}

// Find returns the last change of the row with a key, if there is one.
func (v *Version) Find(t *catalog.Table, p log.PartitionID, key []byte) (Row, bool) {
	if t == nil || t.Kind == catalog.Stream || int(p) >= t.Partitions {
		return Row{}, false
	}
	value := v.get(t.StatePartition(p), key)
	if value == nil {
		return Row{}, false
	}
	return v.decode(t, p, storage.Entry{Key: key, Value: value}), true
}

func (v *Version) get(name storage.PartitionName, key []byte) []byte {
	t := v.trees[name]
	return t.Get(v.File, key)
}

// Scan yields the changed and deleted rows of t in the order of their keys, or for a stream of their
// offsets.
func (v *Version) Scan(t *catalog.Table, within storage.Range) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		trees := make([]spill.Tree, t.Partitions)
		for p := range trees {
			trees[p] = v.trees[t.StatePartition(log.PartitionID(p))]
		}
		c := spill.Scan(v.File, within, trees...)
		for c.Valid() && yield(v.decode(t, log.PartitionID(c.Tree()), c.Entry())) {
			c.Next()
		}
	}
}

func (v *Version) decode(t *catalog.Table, p log.PartitionID, e storage.Entry) Row {
	op, previous, state := cutHeader(e.Value)
	stored, timestamp, err := row.DecodeStored(state)
	v.File.Fail(err)
	c := row.Change{Op: op, Partition: log.Partition{Table: t.ID, ID: p}, Offset: stored.Version, Timestamp: timestamp, New: stored.Raw}
	if t.Kind != catalog.Stream {
		c.Key = e.Key
	}
	if previous > 0 {
		c.Previous, c.HasPrevious = log.Offset(previous-1), true
	}
	if op == row.Deleted {
		c.Old, c.New = c.New, nil
	}
	return Row{Change: c, Entry: e.Key}
}
