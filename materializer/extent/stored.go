package extent

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

const keyBytes = 5

func keyOf(id log.TableID) []byte {
	return binary.BigEndian.AppendUint32([]byte{statekey.MetaExtents}, uint32(id))
}

// Store writes the differences between s and the stored set to b. See materializer/FORMAT.md.
func (s *Set) Store(b storage.Batch, stored *Set) {
	for _, id := range stored.Removed(s) {
		b.Delete(statekey.Meta, keyOf(id))
	}
	if s == nil || s == stored {
		return
	}
	for id, all := range s.tables {
		if maps.Equal(all, stored.table(id)) {
			continue
		}
		var raw []byte
		for _, column := range slices.Sorted(maps.Keys(all)) {
			raw = binary.AppendUvarint(append(binary.AppendUvarint(raw, uint64(column)), all[column].Whole), uint64(all[column].Places))
		}
		b.Put(statekey.Meta, keyOf(id), raw)
	}
}

// Removed returns the tables of s that next lacks.
func (s *Set) Removed(next *Set) (ids []log.TableID) {
	if s == nil || s == next {
		return nil
	}
	for id := range s.tables {
		if next.table(id) == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// Load returns the extents that are stored in r.
func Load(r storage.Reader) (*Set, error) {
	tables, prefix := map[log.TableID]Table{}, []byte{statekey.MetaExtents}
	for e, err := range r.Scan(statekey.Meta, storage.Range{Start: prefix, End: storage.After(prefix)}) {
		all, d := Table{}, codec.Decoder{Src: e.Value}
		for len(d.Src) > 0 && !d.Bad {
			column := uint32(d.UpTo(math.MaxUint32))
			all[column] = Extent{Whole: d.Byte(), Places: uint16(d.UpTo(math.MaxUint16))}
		}
		if err == nil && (len(e.Key) != keyBytes || d.Bad) {
			err = row.ErrDamaged
		}
		if err != nil {
			return nil, fmt.Errorf("read extents of columns: %w", err)
		}
		tables[log.TableID(binary.BigEndian.Uint32(e.Key[1:]))] = all
	}
	return (*Set)(nil).replaced(tables), nil
}
