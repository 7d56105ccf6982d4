package large

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// A key that predates the transaction follows each change. A key that the transaction adds is built
// from the final rows, because earlier ones may violate it.

// storedKey is a key with its entries.
type storedKey struct {
	*catalog.Key
	entries *apply.Ordered
}

// keysOf returns either the keys of t that the transaction adds, or the others.
func (f *Feature) keysOf(t *catalog.Table, added bool) (keys []storedKey) {
	for _, k := range t.Keys {
		if added == slices.ContainsFunc(f.next.Builds, func(b Build) bool { return b.Table == t.ID && slices.Contains(b.Keys, k.ID) }) {
			keys = append(keys, storedKey{k, f.step.Ordered(statekey.Key(t.ID, k.ID))})
		}
	}
	return keys
}

func (f *Feature) updateKeys(t *catalog.Table, keys []storedKey, c *row.Change) error {
	for _, k := range keys {
		before, errBefore := f.entryOf(t, k.Key, c, c.Old)
		after, err := f.entryOf(t, k.Key, c, c.New)
		if err := cmp.Or(errBefore, err); err != nil {
			return err
		}
		if bytes.Equal(before.Key, after.Key) {
			continue
		}
		if before.Key != nil {
			k.entries.Set(before.Key, nil)
		}
		if after.Key != nil {
			k.entries.Set(after.Key, after.Value)
		}
	}
	return nil
}

// entryOf returns the entry of one of the rows of c. Its Key is nil if there is none.
func (f *Feature) entryOf(t *catalog.Table, k *catalog.Key, c *row.Change, raw []byte) (e storage.Entry, _ error) {
	if len(raw) == 0 {
		return e, nil
	}
	r, err := t.DecodeRow(raw)
	if err != nil {
		return e, err
	}
	// The transaction has computed the value before, and a user's expression must never stop the node.
	if v, err := t.ValueOf(k, &r, f.step.Evaluate); err == nil && v.Prefix != nil {
		e = k.Entry(v, c.Partition.ID, c.Key)
	}
	return e, nil
}

// Redefine implements apply.Redefiner. It records the keys that a decision adds to tables with rows.
func (f *Feature) Redefine() {
	r := f.next
	for _, d := range f.step.Redefinitions() {
		if r == nil || d.After == nil || d.Before == nil && !r.Writes(d.After.ID) || !f.step.Holds(log.Partition{Table: d.After.ID}) {
			continue
		}
		b := Build{Table: d.After.ID}
		for _, k := range d.After.Keys {
			if d.Before.KeyByID(k.ID) == nil {
				b.Keys = append(b.Keys, k.ID)
			}
		}
		if b.Keys == nil {
			continue
		}
		r.Builds = append(r.Builds, b)
		if !r.Writes(b.Table) {
			r.Written = append(slices.Clip(r.Written), b.Table)
		}
	}
}

// buildKeys adds the next rows to the new keys of their table.
func (f *Feature) buildKeys() error {
	r := f.next
	if len(r.Builds) == 0 {
		return nil
	}
	t := f.step.Catalog().StoredTable(r.Builds[0].Table)
	keys, rows := f.keysOf(t, true), f.step.Entries(t, nil, r.Partition)
	count, size := 0, 0
	for e := range rows.All(r.From, nil) {
		if count >= r.Rows || size >= stepBytes {
			r.From = bytes.Clone(e.Key)
			return rows.Err()
		}
		stored, _, err := row.DecodeStored(e.Value)
		if err == nil {
			err = f.updateKeys(t, keys, &row.Change{Partition: log.Partition{Table: t.ID, ID: r.Partition}, Key: e.Key, New: stored.Raw})
		}
		if err != nil {
			return fmt.Errorf("build the keys of %s: %w", t.QualifiedName(), err)
		}
		count, size, r.Applied = count+1, size+len(e.Value), r.Applied+1
	}
	if r.Partition, r.From = r.Partition+1, nil; int(r.Partition) == t.Partitions {
		r.Builds, r.Partition = r.Builds[1:], 0
	}
	return rows.Err()
}
