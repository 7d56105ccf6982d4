package materializer

import (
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

// Entries yields a range of the stored entries of a Usable index in a partition of t, or those of the
// rows if ix is nil. An error ends it.
func (v *View) Entries(t *catalog.Table, ix *catalog.Index, p log.PartitionID, r storage.Range) iter.Seq2[storage.Entry, error] {
	return func(yield func(storage.Entry, error) bool) {
		for e, err := range v.groupOf(log.Partition{Table: t.ID, ID: p}).entries(t, ix, p, r) {
			if err != nil {
				err = explain(t, err)
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

func (v *groupView) entries(t *catalog.Table, ix *catalog.Index, p log.PartitionID, r storage.Range) iter.Seq2[storage.Entry, error] {
	if ix == nil {
		return v.rows(t, p, r, true)
	}
	return v.scan(t, entriesOf(t, ix, p), r)
}

// Run returns the first n of Entries, or fewer. All partitions share the entries of a key.
func (v *View) Run(t *catalog.Table, ix *catalog.Index, p log.PartitionID, r storage.Range, n int) (storage.Run, error) {
	if t.IsNew() {
		return storage.Run{}, nil
	}
	g := v.groupOf(log.Partition{Table: t.ID, ID: p})
	rows, err := g.rowsOf(t)
	if err != nil {
		return storage.Run{}, err
	}
	var run storage.Run
	if ix == nil && evicts(g.catalog, t) {
		run, err = coldPartition{g.state.all, rows, log.Partition{Table: t.ID, ID: p}}.run(t, r, n)
	} else {
		run, err = storage.ReadRun(rows, entriesOf(t, ix, p), r, n)
	}
	if err != nil && !g.catalog.AwaitsDefinition(t, err) {
		return storage.Run{}, explain(t, err)
	}
	return run, nil
}

func entriesOf(t *catalog.Table, ix *catalog.Index, p log.PartitionID) storage.PartitionName {
	if ix == nil {
		return t.StatePartition(p)
	}
	if t.KeyByID(ix.ID) != nil {
		return statekey.Key(t.ID, ix.ID)
	}
	for _, plan := range t.IndexPlans() {
		if plan.ID == ix.ID {
			return plan.Partitions[p]
		}
	}
	return statekey.Index(t.ID, ix.ID, p)
}

// RowOf returns the row for a copy of one of Entries. With covering, a row of an index has only Key and
// Entry, unless it is Cut.
func (v *View) RowOf(t *catalog.Table, ix *catalog.Index, p log.PartitionID, e storage.Entry, covering bool) (r IndexedRow, err error) {
	r.Entry = e.Key
	if ix == nil {
		r.KeyedRow, err = keyedRow(t, e.Key, e.Value)
		return r, err
	}
	if r.Key, r.Cut, err = catalog.KeyOfEntry(e); err != nil || covering && !r.Cut {
		return r, err
	}
	r.KeyedRow, err = v.Row(t, p, r.Key)
	if problem.Is(err, problem.KeyNotFound) {
		err = fmt.Errorf("index %s of %s has an entry without a row: %w", ix.Name, t.QualifiedName(), row.ErrDamaged)
	}
	return r, err
}

// ScanIndex yields RowOf for each of Entries.
func (v *View) ScanIndex(t *catalog.Table, ix *catalog.Index, p log.PartitionID, r storage.Range, covering bool) iter.Seq2[IndexedRow, error] {
	return func(yield func(IndexedRow, error) bool) {
		var chunk []byte
		for e, err := range v.Entries(t, ix, p, r) {
			var found IndexedRow
			if err == nil {
				chunk, e = e.CopyTo(chunk)
				found, err = v.RowOf(t, ix, p, e, covering)
			}
			if !yield(found, err) || err != nil {
				return
			}
		}
	}
}

// HolderOf is RowOf for an entry of a key. It also returns the partition of the row.
func (v *View) HolderOf(t *catalog.Table, e storage.Entry, covering bool) (r IndexedRow, _ log.PartitionID, err error) {
	at := t.Holder(e.Value)
	r.Key = e.Value[len(e.Value)-len(at.Key):] // without another copy
	r.Entry, r.Cut = e.Key, len(e.Key) >= catalog.MaxIndexedText
	if !covering || r.Cut {
		r.KeyedRow, err = v.Row(t, at.Partition.ID, r.Key)
	}
	return r, at.Partition.ID, err
}

// HasKey implements drafting.StoredKeys.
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
	return v.HasKey(of, value)
}

// HasKey reports whether a row has a value of a primary or unique key.
func (v *View) HasKey(of catalog.TableKey, value catalog.KeyValue) (found bool, _ error) {
	t := v.Catalog().TableByID(of.Table.ID)
	if t == nil || t.KeyByID(of.Key.ID) == nil { // a transaction has yet to commit it
		return false, nil
	}
	if of.Key.ID == 0 {
		at, ok := constraint.Parent(of, value, nil)
		if !ok || int(at.Partition.ID) >= t.Partitions {
			return false, nil
		}
		_, err := v.Row(t, at.Partition.ID, []byte(at.Key))
		if problem.Is(err, problem.KeyNotFound) {
			return false, nil
		}
		return err == nil, err
	}
	entries := storage.Range{Start: value.Prefix, End: storage.After(value.Prefix)}
	run, err := v.Run(t, &catalog.Index{ID: of.Key.ID}, 0, entries, 1)
	return len(run.Packed) > 0, err
}

// Keys yields the keys of a partition of t and the size of their rows, from a key on.
func (v *View) Keys(t *catalog.Table, p log.PartitionID, from []byte) iter.Seq2[storage.Entry, error] {
	return v.groupOf(log.Partition{Table: t.ID, ID: p}).scan(t, statekey.Rows(t.ID, p), storage.Range{Start: from})
}

// IndexProgress returns the backfill progress of an index in one partition of t.
func (v *View) IndexProgress(t *catalog.Table, ix *catalog.Index, p log.PartitionID) (indexing.Progress, error) {
	return indexing.ReadProgress(v.groupOf(log.Partition{Table: t.ID, ID: p}).snapshot, t, ix, p)
}
