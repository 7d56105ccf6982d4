package access

import (
	"cmp"
	"iter"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/workspace"
)

// stored implements changedRows for a transaction on disk.
type stored struct{ *workspace.Version }

func (s stored) last(t *catalog.Table, p log.PartitionID, key []byte) (*row.Change, error) {
	if r, found := s.Find(t, p, key); found {
		return new(r.Change), nil
	}
	return nil, s.File.Err()
}

func (s stored) scan(path *Path, r storage.Range) iter.Seq[workspace.Row] {
	if path.Index != nil {
		return s.ScanIndex(path.Table, path.Index, r)
	}
	return s.Scan(path.Table, r)
}

func (s stored) current(path *Path, r storage.Range) Rows {
	return func(yield func(Row, error) bool) {
		for c := range s.scan(path, r) {
			if c.Op == row.Deleted || c.Key == nil {
				continue
			}
			found, err := rowAfter(path.Table, &c.Change)
			found.Entry, found.Cut = c.Entry, c.Cut
			if (err != nil || !path.isForeign(&found.IndexedRow)) && !yield(found, err) {
				return
			}
		}
		if err := s.File.Err(); err != nil {
			yield(Row{}, err)
		}
	}
}

// changes is Pending.Changes. It yields all changes of t unless the paths lead to few rows.
func (s stored) changes(state *materializer.Materializer, t *catalog.Table, paths []*Path) (iter.Seq[row.Change], error) {
	if t.Kind != catalog.Stream && AreLimited(paths) {
		v, err := state.View()
		if err != nil {
			return nil, err
		}
		defer v.Close()
		keys := keyList{stored: s, room: s.File.BufferBytes()}
		if !slices.ContainsFunc(paths, func(p *Path) bool { return !keys.addPath(p, v) }) {
			return keys.changes(t), nil
		}
	}
	return func(yield func(row.Change) bool) {
		for r := range s.Scan(t, storage.Range{}) {
			if !yield(r.Change) {
				return
			}
		}
	}, nil
}

// keyList collects the keys of the rows that lie on some paths before or after the transaction.
type keyList struct {
	stored
	keys []partitionKey
	room int // in bytes
}

type partitionKey struct {
	partition log.PartitionID
	key       string
}

func (l *keyList) add(p log.PartitionID, key []byte) bool {
	const perKey = 32
	l.keys, l.room = append(l.keys, partitionKey{p, string(key)}), l.room-len(key)-perKey
	return l.room >= 0
}

// addPath reports whether it could add all keys of a path.
func (l *keyList) addPath(path *Path, v *materializer.View) bool {
	for _, key := range path.Keys {
		if p, raw, err := AddressOf(path.Table, key); err != nil || !l.add(p, raw) {
			return false
		}
	}
	for _, within := range path.Ranges {
		for r := range l.scan(path, within) {
			if !l.add(r.Partition.ID, r.Key) {
				return false
			}
		}
	}
	if path.Index != nil { // a change may have moved a row out of the ranges
		for r, err := range path.Rows(v, false) {
			if err != nil || !l.add(r.Partition, r.Key) {
				return false
			}
		}
	}
	return true
}

func (l *keyList) changes(t *catalog.Table) iter.Seq[row.Change] {
	slices.SortFunc(l.keys, func(a, b partitionKey) int { return cmp.Compare(a.key, b.key) })
	l.keys = slices.Compact(l.keys)
	return func(yield func(row.Change) bool) {
		for _, k := range l.keys {
			if r, found := l.Find(t, k.partition, []byte(k.key)); found && !yield(r.Change) {
				return
			}
		}
	}
}
