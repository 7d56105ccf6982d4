package materializer

import (
	"bytes"
	"fmt"
	"iter"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/indexing"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// IndexedRow is a row found through an index.
type IndexedRow struct {
	KeyedRow
	Entry []byte // its place in the index, compared bytewise

	// the entry holds only the beginning of a value, so neighbouring rows may be out of order
	Cut bool
}

// ScanIndex yields the rows of a partition of t in the order of an index of t that is Usable; r
// limits it to a range of entries (see AppendIndexed). An error ends it.
func (v *View) ScanIndex(t *catalog.Table, ix *catalog.Index, p log.PartitionID, r storage.Range) iter.Seq2[IndexedRow, error] {
	return func(yield func(IndexedRow, error) bool) {
		var chunk []byte
		for e, err := range v.groupOf(log.Partition{Table: t.ID, ID: p}).scan(t, statekey.Index(t.ID, ix.ID, p), r) {
			if err != nil {
				yield(IndexedRow{}, explain(t, err))
				return
			}
			var rw IndexedRow
			var key []byte
			chunk, rw.Entry, e.Value = keep(chunk, e)
			e.Key = rw.Entry
			if key, rw.Cut, err = catalog.KeyOfEntry(e); err == nil {
				rw.KeyedRow, err = v.Row(t, p, key)
				if problem.Is(err, problem.KeyNotFound) {
					err = fmt.Errorf("index %s of %s has an entry without a row: %w", ix.Name, t.QualifiedName(), row.ErrDamaged)
				}
			}
			if !yield(rw, err) || err != nil {
				return
			}
		}
	}
}

// ScanKey is like ScanIndex for one of catalog.Table.KeyIndexes, which all partitions share. It calls
// each until that returns false.
func (v *View) ScanKey(t *catalog.Table, ix *catalog.Index, r storage.Range, each func(IndexedRow, log.PartitionID) bool) error {
	for e, err := range v.groupOf(log.Partition{Table: t.ID}).scan(t, statekey.Key(t.ID, ix.ID), r) {
		if err != nil {
			return explain(t, err)
		}
		at := t.Holder(e.Value)
		found, err := v.Row(t, at.Partition.ID, []byte(at.Key))
		if err != nil || !each(IndexedRow{KeyedRow: found, Entry: bytes.Clone(e.Key)}, at.Partition.ID) {
			return err
		}
	}
	return nil
}

// HasKey implements catalog.StoredKeys.
func (m *Materializer) HasKey(of catalog.TableKey, value catalog.KeyValue) (found bool, _ error) {
	if of.Key.ID == 0 {
		at, ok := constraint.Parent(of, value, nil)
		if !ok {
			return false, nil
		}
		version, err := m.VersionAt(at)
		return version != problem.NoVersion, err
	}
	v, err := m.View()
	if err != nil {
		return false, err
	}
	defer v.Close()
	t := v.Catalog().TableByID(of.Table.ID)
	if t.KeyByID(of.Key.ID) == nil { // a transaction has yet to commit it
		return false, nil
	}
	entries := storage.Range{Start: value.Prefix, End: storage.After(value.Prefix)}
	err = v.ScanKey(t, &catalog.Index{ID: of.Key.ID}, entries, func(IndexedRow, log.PartitionID) bool {
		found = true
		return false
	})
	return found, err
}

// Keys yields the keys of a partition of t and the size of their rows, from a key on.
func (v *View) Keys(t *catalog.Table, p log.PartitionID, from []byte) iter.Seq2[storage.Entry, error] {
	return v.groupOf(log.Partition{Table: t.ID, ID: p}).scan(t, statekey.Rows(t.ID, p), storage.Range{Start: from})
}

// IndexProgress returns the backfill progress of an index in one partition of t.
func (v *View) IndexProgress(t *catalog.Table, ix *catalog.Index, p log.PartitionID) (indexing.Progress, error) {
	return indexing.ReadProgress(v.groupOf(log.Partition{Table: t.ID, ID: p}).snapshot, t, ix, p)
}
