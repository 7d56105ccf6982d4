package workspace

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/spill"
	"kalamlog.dev/kalam/materializer/storage"
)

// indexes sorts the changed rows for the indexes that statements have read. Entries are never removed,
// not even by a rollback, so they have their own file, and readers compare each with its row.
type indexes struct {
	options spill.Options
	file    *spill.File // nil while all is
	all     map[indexID]*index
}

type indexID struct {
	table         log.TableID
	index, schema uint32
}

type index struct {
	entries spill.Tree     // the values are the partitions and keys of the rows
	next    spill.Position // in the journal
	table   *catalog.Table
	plan    *catalog.IndexPlan
}

func (x *indexes) drop() {
	if x.file != nil {
		x.file.Close()
	}
	x.file, x.all = nil, nil
}

func (x *indexes) rewind(end spill.Position) {
	if x.file.Err() != nil {
		x.drop()
	}
	for _, ix := range x.all {
		if end.Before(ix.next) {
			ix.next = end
		}
	}
}

func (x *indexes) open(t *catalog.Table, of *catalog.Index) (_ *index, err error) {
	if x.file == nil {
		if x.file, err = spill.Create(x.options); err != nil {
			return nil, err
		}
		x.all = map[indexID]*index{}
	}
	id := indexID{t.ID, of.ID, t.Schema().Version}
	if x.all[id] == nil {
		x.all[id] = new(index)
	}
	ix := x.all[id]
	if ix.table != t {
		ix.table, ix.plan = t, t.PlanIndex(of)
	}
	return ix, nil
}

// ScanIndex yields the changed rows of t that exist, in the order of an index.
func (v *Version) ScanIndex(t *catalog.Table, of *catalog.Index, within storage.Range) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		ix, err := v.indexes.open(t, of)
		if err != nil {
			v.File.Fail(err)
			return
		}
		f := v.indexes.file
		if ix.next.Before(v.journal.End()) {
			v.catchUp(f, ix)
		}
		for c := spill.Scan(f, within, ix.entries); c.Valid() && v.File.Err() == nil; c.Next() {
			e := c.Entry()
			r, _ := v.Find(t, log.PartitionID(binary.BigEndian.Uint16(e.Value)), e.Value[2:])
			r.Entry, r.Cut = v.entryOf(ix, r.Key, r.New)
			if bytes.Equal(r.Entry, e.Key) && !yield(r) {
				break
			}
		}
		v.File.Fail(f.Err())
	}
}

// catchUp adds the rest of the journal to ix.
func (v *Version) catchUp(f *spill.File, ix *index) {
	const perEntry = 64
	var entries []storage.Entry
	size := 0
	for page := range v.Journal(ix.next, func(id log.TableID) bool { return id == ix.table.ID }, nil) {
		for i := range page {
			m := &page[i]
			if entry, _ := v.entryOf(ix, m.Key, m.Row); entry != nil {
				entries = append(entries, storage.Entry{Key: entry, Value: append(binary.BigEndian.AppendUint16(nil, uint16(m.Partition.ID)), m.Key...)})
				size += len(entry) + len(m.Key) + perEntry
			}
		}
		if size > f.BufferBytes() {
			ix.entries.Add(f, entries)
			entries, size = entries[:0], 0
			v.File.Fail(f.Err())
		}
	}
	ix.entries.Add(f, entries)
	f.Pin()
	if cmp.Or(v.File.Err(), f.Err()) == nil {
		ix.next = v.journal.End()
	}
}

// entryOf returns the place of an encoded row, or nil if it is empty or the index omits it.
func (v *Version) entryOf(ix *index, key, raw []byte) (entry []byte, cut bool) {
	if len(raw) == 0 {
		return nil, false
	}
	r, err := ix.table.DecodeRow(raw)
	if err == nil {
		entry, cut, err = ix.plan.EntryKey(&r, key)
	}
	v.File.Fail(err)
	return entry, cut
}
