package large

import (
	"encoding/binary"
	"errors"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// While a transaction is applied to a table whose referenced values it keeps, other writes may reference
// the values from before it. The steps mark the values that they add, to tell them from those.

// markKey returns the key in Record.Storage that marks the value of a row in a unique key.
func markKey(key uint32, at mutation.Address) []byte {
	b := append(make([]byte, 0, 13+len(at.Key)), 'a')
	for _, n := range []uint32{uint32(at.Partition.Table), key, uint32(at.Partition.ID)} {
		b = binary.BigEndian.AppendUint32(b, n)
	}
	return append(b, at.Key...)
}

// markedKeys returns the keys of t whose new values need marks.
func (f *Feature) markedKeys(t *catalog.Table) (keys []*catalog.Key) {
	if !f.next.Keeps(t.ID) {
		return nil
	}
	for _, child := range f.step.Catalog().Referrers(t.ID) {
		k := t.KeyByID(child.Key.References.Key)
		if k != nil && child.Table.ID != t.ID && !slices.ContainsFunc(keys, func(other *catalog.Key) bool { return other.ID == k.ID }) {
			keys = append(keys, k)
		}
	}
	return keys
}

// mark records the values that c adds to some keys. An update adds one if it replaces NULL.
func (f *Feature) mark(marks *apply.Ordered, t *catalog.Table, keys []*catalog.Key, c *row.Change) {
	for _, k := range keys {
		if c.Op == row.Inserted || k.ID != 0 && !f.keepsValue(t, k, c) {
			marks.Set(markKey(k.ID, mutation.Address{Partition: c.Partition, Key: string(c.Key)}), []byte{1})
		}
	}
}

// keeping returns the decided transaction that writes a table and keeps its referenced values, or nil.
func (all Records) keeping(id log.TableID) *Record {
	for _, r := range all {
		if r.Decided != 0 && r.Keeps(id) {
			return r
		}
	}
	return nil
}

// AdmitParent rejects the check of a foreign key whose result depends on the steps of a transaction. at is
// the row that the check has found, or the zero Address.
func (f *Feature) AdmitParent(to catalog.TableKey, at mutation.Address) error {
	r := f.open.keeping(to.Table.ID)
	if r == nil {
		return nil
	}
	if marks := f.step.Ordered(r.Storage()); at.Key != "" && marks.Get(markKey(to.Key.ID, at)) == nil {
		return marks.Err()
	}
	return f.Block(r.ID)
}

// IsSettled reports whether Feature.AdmitParent would accept a check in the committed state.
func (all Records) IsSettled(state storage.Reader, to catalog.TableKey, at mutation.Address) bool {
	r := all.keeping(to.Table.ID)
	if r == nil || at.Key == "" {
		return r == nil
	}
	_, err := state.Value(r.Storage(), markKey(to.Key.ID, at))
	return errors.Is(err, storage.ErrNotFound)
}

// GainsReferrers reports whether a foreign key references a table in one catalog, but not in an earlier one.
func GainsReferrers(id log.TableID, before, after *catalog.Catalog) bool {
	return slices.ContainsFunc(after.Referrers(id), func(child catalog.TableKey) bool {
		return before.TableByID(child.Table.ID).KeyByID(child.Key.ID) == nil
	})
}

// checkReferrers fails if the evaluation has missed a foreign key. The fences exclude later ones.
func (s *staging) checkReferrers() error {
	for _, t := range s.tx.Tables {
		if t.Written && t.Catalog != nil && GainsReferrers(t.ID, t.Catalog.Committed(), s.Catalog()) {
			return errRetry("a foreign key was added during the transaction")
		}
	}
	return nil
}
