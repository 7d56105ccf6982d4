package materializer

import (
	"iter"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/storage"
)

// StoredEntries yields the stored entries of an index or a constraint, from the group that has partition p of t.
func (v *View) StoredEntries(t *catalog.Table, p log.PartitionID, name storage.PartitionName) iter.Seq2[storage.Entry, error] {
	return v.groupOf(log.Partition{Table: t.ID, ID: p}).scan(t, name, storage.Range{})
}

// KeyEntries returns the stored entries of a constraint, for lookups.
func (v *View) KeyEntries(t *catalog.Table, k *catalog.Key) *apply.Ordered {
	return apply.NewOrdered(v.groupOf(log.Partition{Table: t.ID}).snapshot, statekey.Key(t.ID, k.ID))
}
