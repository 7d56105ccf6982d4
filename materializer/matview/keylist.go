package matview

import (
	"bytes"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// keyList sorts the primary keys of the rows that share the leading columns of an index, by storing
// them in the state. It exists while a join handles one delta; see dataflow/DESIGN.md.
type keyList struct {
	home []byte // precedes the stored keys
	from []byte // no earlier key is stored

	prefix          []byte // of the index entries; empty if the list only remains to be deleted
	index, revision int64  // the ID of the index, and the revision of its table

	searched int64  // the number of partitions whose keys are stored
	next     []byte // the first entry of the next partition that has not been read
}

const (
	keyListed = 'x' // the first byte of keyList.home

	sortedPages    = 4 // a lookup sorts fewer than this many pages of rows in memory
	entriesPerUnit = 8 // of an index, if they are only sorted
)

func (l *keyList) append(dst []byte) []byte {
	for _, b := range [...][]byte{l.home, l.from, l.prefix, l.next} {
		dst = codec.AppendBytes(dst, b)
	}
	return appendNumbers(dst, l.index, l.revision, l.searched)
}

func readKeyList(d *codec.Decoder) *keyList {
	return &keyList{home: d.Bytes(), from: d.Bytes(), prefix: d.Bytes(), next: d.Bytes(), index: d.Varint(), revision: d.Varint(), searched: d.Varint()}
}

func (l *keyList) add(store *apply.Ordered, at located) {
	if dataflow.IsLookedUp(at.key) && bytes.Compare(at.key, l.from) >= 0 {
		store.Set(slices.Concat(l.home, at.key), binary.BigEndian.AppendUint16(nil, uint16(at.partition)))
	}
}

// follow adds the changed rows that belong in the list, which may be nil. They can move within the
// index without a delta, because the view need not read its other columns.
func (l *keyList) follow(in *Input, changes []row.Change, store *apply.Ordered) error {
	if l == nil {
		return nil
	}
	p := in.path
	if p == nil || !p.leading || int64(p.index.ID) != l.index || int64(in.Table.Revision) != l.revision {
		l.prefix = nil
		return nil
	}
	values := make([]datum.Value, len(p.columns))
	for _, c := range changes {
		if len(c.New) == 0 {
			continue
		}
		r, err := in.Table.DecodeRow(c.New)
		if err != nil {
			return err
		}
		for i, place := range p.columns {
			values[i] = r.Column(place)
		}
		if bytes.Equal(p.prefix(values), l.prefix) {
			l.add(store, located{partition: c.Partition.ID, key: c.Key})
		}
	}
	return nil
}

// locateLeading is locate for the leading columns of an index. If there are too many rows, it only
// starts a list.
func (t *table) locateLeading(p *path, values []datum.Value, from []byte, limit int) (found []located, ready bool) {
	prefix, most := p.prefix(values), sortedPages*limit
	for _, partition := range p.partitions(t.Table, values) {
		if len(found) < most && t.cursor.covers(partition, nil) {
			rows, _ := t.indexed(partition, prefix, prefix, most-len(found))
			found = append(found, rows...)
		}
	}
	if len(found) < most {
		return slices.DeleteFunc(found, func(l located) bool { return !dataflow.IsLookedUp(l.key) }), true
	}
	home := appendNumbers([]byte{keyListed}, int64(t.port), int64(t.step.Entry().Index)) // apart from deleted lists
	t.cursor.list = &keyList{
		home: home, from: slices.Clone(from), prefix: prefix, next: prefix, index: int64(p.index.ID), revision: int64(t.Table.Revision),
	}
	return nil, false
}

// indexed returns the rows of some entries of the index, and the position after them.
func (t *table) indexed(partition log.PartitionID, start, prefix []byte, limit int) (found []located, next []byte) {
	for _, e := range t.scan(t.step.Entries(t.Table, t.path.index, partition), start, t.after(t.path, prefix), limit) {
		key, _, err := catalog.KeyOfEntry(e)
		t.note(err)
		found, next = append(found, located{partition: partition, key: key}), e.Key
	}
	t.units += int64(len(found)) / entriesPerUnit
	return found, append(slices.Clip(next), 0)
}

// locateListed is locate while there is a list. It does one step of filling, reading or deleting it.
func (t *table) locateListed(p *path, values []datum.Value, from []byte, limit int) (found []located, ready bool) {
	l := t.cursor.list
	if !p.leading || !bytes.Equal(p.prefix(values), l.prefix) {
		t.Finish(limit)
		return nil, false
	}
	if partitions := p.partitions(t.Table, values); int(l.searched) < len(partitions) {
		t.fill(partitions[l.searched], limit)
		return nil, false
	}
	start := slices.Concat(l.home, from)
	if !t.trim(start, limit+1) {
		return nil, false
	}
	l.from = start[len(l.home):]
	for _, e := range t.scan(t.store, start, storage.After(l.home), limit) {
		found = append(found, located{partition: log.PartitionID(binary.BigEndian.Uint16(e.Value)), key: e.Key[len(l.home):]})
	}
	return found, true
}

// fill adds the next entries of a partition of the index to the list.
func (t *table) fill(partition log.PartitionID, limit int) {
	l := t.cursor.list
	found, next := t.indexed(partition, l.next, l.prefix, limit)
	for _, at := range found {
		l.add(t.store, at)
	}
	t.units += int64(len(found))
	l.next = next
	if len(found) < limit {
		l.searched, l.next = l.searched+1, l.prefix
	}
}

// trim deletes up to limit entries of the list before end, and reports whether there were fewer.
func (t *table) trim(end []byte, limit int) bool {
	l := t.cursor.list
	page := t.store.Scan(slices.Concat(l.home, l.from), end, limit)
	t.note(t.store.Err())
	for _, e := range page {
		t.store.Set(e.Key, nil)
		l.from = append(slices.Clip(e.Key[len(l.home):]), 0)
	}
	t.units += 1 + int64(len(page))
	return len(page) < limit
}

// Finish implements dataflow.Table. It deletes up to limit keys of the list, and the list if it had fewer.
func (t *table) Finish(limit int) {
	if l := t.cursor.list; l != nil {
		l.prefix = nil
		if t.trim(storage.After(l.home), limit) {
			t.cursor.list = nil
		}
	}
}
