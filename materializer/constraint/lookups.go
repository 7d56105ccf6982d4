package constraint

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// Lookups calls want with the keys that the checks of a new row of t will probably read. It omits
// expressions, whose evaluation would be charged to the batch. The checks report invalid rows.
func Lookups(c *catalog.Catalog, t *catalog.Table, keys []*catalog.Key, raw []byte, want func(storage.PartitionName, []byte)) {
	r, err := decode(t, raw)
	if err != nil {
		return
	}
	for _, k := range keys {
		if k.Where != nil || slices.ContainsFunc(k.Parts, func(p catalog.KeyPart) bool { return p.Expr != nil }) {
			continue
		}
		in := catalog.TableKey{Table: t, Key: k}
		if !k.IsUnique() {
			in = c.Target(t, k)
		}
		switch v, err := t.ValueOf(k, r, nil); {
		case err != nil || v.Prefix == nil || in.Key == nil:
		case in.Key.ID != 0:
			want(statekey.Key(in.Table.ID, in.Key.ID), v.Prefix)
		default:
			if m, err := in.Table.KeyMutation(mutation.Check, v.Parts); err == nil {
				want(in.Table.StatePartition(m.Partition.ID), m.Key)
			}
		}
	}
}
