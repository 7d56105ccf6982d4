package pgsource

import (
	"bytes"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// difference compares the rows of a copy with those that a table has, and emits only the changes.
type difference struct {
	view    *materializer.View
	table   *catalog.Table // as committed
	altered *catalog.Table // as in the transaction of the copy
	emit    emitter
	kept    []roaring64.Bitmap          // by partition: the versions of the rows that the copy also has
	resume  map[string]mutation.Address // by hash: where the search among many equal rows continues
}

func newDifference(view *materializer.View, altered *catalog.Table, emit emitter) *difference {
	return &difference{
		view: view, table: view.Catalog().TableByID(altered.ID), altered: altered, emit: emit,
		kept: make([]roaring64.Bitmap, altered.Partitions), resume: map[string]mutation.Address{},
	}
}

func (d *difference) put(m mutation.Mutation) error {
	keep := d.keepKey
	if d.table.HasHiddenKey() {
		keep = d.keepEqual
	}
	if unchanged, err := keep(m); unchanged || err != nil {
		return err
	}
	return d.emit(m)
}

// keepKey keeps the row with the key of m, and reports whether it has the same values.
func (d *difference) keepKey(m mutation.Mutation) (unchanged bool, _ error) {
	old, err := d.view.Row(d.table, m.Partition.ID, m.Key)
	if problem.Is(err, problem.KeyNotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if d.kept[m.Partition.ID].Add(uint64(old.Version)); bytes.Equal(old.Raw, m.Row) {
		return true, nil
	}
	current, err := d.altered.DecodeRow(old.Raw) // it may have an earlier version of the schema
	if err != nil {
		return false, err
	}
	raw, err := row.Encode(nil, d.altered.Schema(), current.Values())
	return err == nil && bytes.Equal(raw, m.Row), nil
}

// keepEqual keeps one more row whose hidden key has the same hash as that of m, and reports whether there is any.
func (d *difference) keepEqual(m mutation.Mutation) (found bool, _ error) {
	const manyEqual = 16 // fewer are searched again, so that resume stays small
	hash := m.Key[:len(m.Key)-serialBytes]
	end := slices.Concat(hash, bytes.Repeat([]byte{0xff}, serialBytes+1))
	at, resumed := d.resume[string(hash)]
	skipped := 0
	for ; !found && int(at.Partition.ID) < len(d.kept); at.Partition.ID, at.Key = at.Partition.ID+1, "" {
		for r, err := range d.view.Scan(d.table, at.Partition.ID, storage.Range{Start: []byte(max(at.Key, string(hash))), End: end}) {
			if err != nil {
				return false, err
			}
			if found = d.kept[at.Partition.ID].CheckedAdd(uint64(r.Version)); found {
				if at.Key = string(r.Key); resumed || skipped >= manyEqual {
					d.resume[string(hash)] = at
				}
				break
			}
			skipped++
		}
	}
	return found, nil
}

// removeOthers emits the removal of the rows that put has not kept.
func (d *difference) removeOthers() error {
	for p := range log.PartitionID(len(d.kept)) {
		for r, err := range d.view.Scan(d.table, p, storage.Range{}) {
			if err == nil && !d.kept[p].Contains(uint64(r.Version)) {
				err = d.emit(mutation.Mutation{
					Op: mutation.Remove, Partition: log.Partition{Table: d.table.ID, ID: p}, Schema: d.altered.Schema().Version, Key: r.Key, Version: mutation.AnyVersion,
				})
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
