package indexing

import (
	"bytes"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// feature maintains indexes.
type feature struct {
	apply.Base
	step apply.Step

	builds   []Range // backfills of the current batch
	old, new []byte  // buffers for the entries of one row
}

// New returns the plugin that maintains indexes in step.
func New(step apply.Step) apply.Plugin {
	return apply.Plugin{Feature: &feature{step: step}, Op: mutation.FillIndex, Watches: hasIndexes}
}

func hasIndexes(t *catalog.Table) bool { return len(t.Indexes) > 0 }

// Begin implements apply.Feature.
func (f *feature) Begin() ([]byte, error) {
	f.builds = f.builds[:0]
	return nil, nil
}

// Plan implements apply.Feature. It records a range that is backfilled if the batch is accepted.
func (f *feature) Plan(_ *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	f.step.Report(mutation.Applied{})
	r, err := decodeRange(m)
	f.builds = append(f.builds, r)
	return nil, err
}

// Write implements apply.Feature.
func (f *feature) Write(t *catalog.Table, c *row.Change, _ log.Appender) error {
	if err := f.index(t, c); err != nil {
		return fmt.Errorf("keep the indexes of %s: %w", t.QualifiedName(), err)
	}
	return nil
}

// Accept implements apply.Feature.
func (f *feature) Accept(log.Appender) error {
	if err := f.fillIndexes(); err != nil {
		return err
	}
	f.Redefine()
	return nil
}

// Redefine implements apply.Redefiner.
func (f *feature) Redefine() {
	for _, r := range f.step.Redefinitions() {
		f.changeIndexes(r.Before, r.After)
	}
}

// index updates the index entries of a changed row. An index that t does not have yet gets the row
// during its backfill.
func (f *feature) index(t *catalog.Table, c *row.Change) error {
	for _, ix := range t.IndexPlans() {
		if ix.IsInverted() {
			if err := f.post(t, ix, c.Partition.ID, c.Key, c.Old, c.New); err != nil {
				return err
			}
			continue
		}
		old, _, err := entryOf(&f.old, t, ix, c.Key, c.Old)
		if err != nil {
			return err
		}
		entry, value, err := entryOf(&f.new, t, ix, c.Key, c.New)
		if err != nil {
			return err
		}
		if old != nil && entry != nil && bytes.Equal(old, entry) {
			continue
		}
		if old != nil {
			f.step.WriteIndex(ix.Partitions[c.Partition.ID], old, nil)
		}
		if entry != nil {
			f.step.WriteIndex(ix.Partitions[c.Partition.ID], entry, value)
		}
	}
	return nil
}

// entryOf returns the index entry of a row, or nil if it has none. The result is stored in buf.
func entryOf(buf *[]byte, t *catalog.Table, ix *catalog.IndexPlan, key, raw []byte) (entry, value []byte, err error) {
	if len(raw) == 0 {
		return nil, nil, nil
	}
	row, err := t.DecodeRow(raw)
	if err != nil {
		return nil, nil, err
	}
	both, split, err := ix.AppendEntry((*buf)[:0], &row, key)
	if both == nil {
		return nil, nil, err
	}
	*buf = both
	return both[:split], both[split:], nil
}

// fillIndexes backfills the planned ranges.
func (f *feature) fillIndexes() error {
	for _, r := range f.builds {
		t := f.step.Catalog().TableByID(r.Partition.Table)
		if t == nil || int(r.Partition.ID) >= t.Partitions {
			continue
		}
		for _, ix := range t.IndexPlans() {
			if ix.ID != r.Index {
				continue
			}
			if err := f.fillIndex(t, ix, r); err != nil {
				return fmt.Errorf("build index %s of %s: %w", ix.Name, t.QualifiedName(), err)
			}
		}
	}
	return nil
}

// fillIndex adds an entry for each current row in the range, including rows that this step has
// written.
func (f *feature) fillIndex(t *catalog.Table, ix *catalog.IndexPlan, r Range) error {
	at, err := f.step.Partition(t, r.Partition)
	if err != nil {
		return err
	}
	put := func(key, state []byte) error {
		row, _, err := row.DecodeStored(state)
		if err != nil {
			return err
		}
		if ix.IsInverted() {
			return f.post(t, ix, r.Partition.ID, key, nil, row.Raw)
		}
		entry, value, err := entryOf(&f.new, t, ix, key, row.Raw)
		if entry != nil {
			f.step.WriteIndex(ix.Partitions[r.Partition.ID], entry, value)
		}
		return err
	}
	if err := f.step.Scan(at, storage.Range{Start: r.From, End: r.To}, put); err != nil {
		return err
	}
	f.step.Batch().Put(statekey.Meta, progressKey(t.ID, ix.ID, r.Partition.ID), appendProgress(nil, r))
	return nil
}

// changeIndexes creates the partitions of indexes that only after has, and drops those of indexes
// that only before has. Either table may be nil.
func (f *feature) changeIndexes(before, after *catalog.Table) {
	has := func(t *catalog.Table, id uint32) bool {
		if t != nil {
			for _, ix := range t.Indexes {
				if ix.ID == id {
					return true
				}
			}
		}
		return false
	}
	if before != nil && f.step.Holds(log.Partition{Table: before.ID}) {
		for _, ix := range before.IndexPlans() {
			if has(after, ix.ID) {
				continue
			}
			for p, name := range ix.Partitions {
				f.step.Batch().DropPartition(name)
				f.step.Batch().Delete(statekey.Meta, progressKey(before.ID, ix.ID, log.PartitionID(p)))
			}
		}
	}
	if after != nil && f.step.Holds(log.Partition{Table: after.ID}) {
		for _, ix := range after.IndexPlans() {
			if has(before, ix.ID) {
				continue
			}
			for p, name := range ix.Partitions {
				if f.step.Batch().CreatePartition(name); before == nil && ix.Usable() { // it needs no backfill
					f.step.Batch().Put(statekey.Meta, progressKey(after.ID, ix.ID, log.PartitionID(p)), appendProgress(nil, Range{}))
				}
			}
		}
	}
}
