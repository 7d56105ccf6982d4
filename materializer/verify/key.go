package verify

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/internal/rowop"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/storage"
)

// verifyKeys checks the unique constraints and foreign keys of the whole table against its rows. They
// need not hold within a large transaction.
func (w *verifier) verifyKeys() error {
	for _, k := range w.t.Keys {
		if k.Guard != nil || w.t.KeysLag() || w.v.IsCommitting(w.t.ID) || k.References != nil && w.v.IsCommitting(k.References.Table) {
			continue
		}
		v := keyVerifier{verifier: w, key: k, applier: rowop.NewApplier()}
		if err := v.compareEntries(); err != nil {
			return fmt.Errorf("constraint %s: %w", k.Name, err)
		}
	}
	return nil
}

// keyVerifier checks one key.
type keyVerifier struct {
	*verifier
	key       *catalog.Key
	applier   *rowop.Applier
	due, held entrySum
}

func (w *keyVerifier) compareEntries() error {
	for p := range log.PartitionID(w.t.Partitions) {
		for r, err := range w.v.Scan(w.t, p, storage.Range{}) {
			if err == nil {
				err = w.checkRow(p, &r)
			}
			if err = cmp.Or(err, w.ctx.Err()); err != nil {
				return err
			}
		}
	}
	for e, err := range w.v.StoredEntries(w.t, 0, statekey.Key(w.t.ID, w.key.ID)) {
		if err != nil {
			return err
		}
		w.held.add(e.Key, e.Value)
	}
	if w.due.total() != w.held.total() {
		w.differ(nil, "constraint %s does not match the rows: %d entries for %d rows; drop it and add it again", w.key.Name, w.held.entries, w.due.entries)
	}
	return nil
}

func (w *keyVerifier) checkRow(p log.PartitionID, r *materializer.KeyedRow) error {
	v, err := w.t.ValueOf(w.key, &r.Row, w.applier.KeyPart)
	if err != nil || v.Prefix == nil {
		return err
	}
	own := w.key.Entry(v, p, r.Key)
	w.due.add(own.Key, own.Value)
	ok, err := w.satisfies(v, own)
	if !ok && err == nil && len(w.diffs) < maxDifferences {
		w.diffs = append(w.diffs, Difference{Table: w.t.QualifiedName(), Partition: p, Key: r.Key, Why: "the row violates constraint " + w.key.Name})
	}
	return err
}

func (w *keyVerifier) satisfies(v catalog.KeyValue, own storage.Entry) (bool, error) {
	if w.t.Dropped != nil && !w.key.IsStrict() { // a restore checks it again
		return true, nil
	}
	if w.key.IsUnique() {
		entries := w.v.KeyEntries(w.t, w.key)
		found := entries.Scan(v.Prefix, storage.After(v.Prefix), 2)
		return !slices.ContainsFunc(found, func(e storage.Entry) bool { return !bytes.Equal(e.Value, own.Value) }), entries.Err()
	}
	to := w.v.Catalog().Target(w.t, w.key)
	if w.key.Unproven || to.Key == nil {
		return w.key.Unproven, nil
	}
	entries := w.v.KeyEntries(to.Table, to.Key)
	at, ok := constraint.Parent(to, v, entries.Get)
	if !ok {
		return false, entries.Err()
	}
	_, err := w.v.Row(to.Table, at.Partition.ID, []byte(at.Key))
	if problem.Is(err, problem.KeyNotFound) {
		return false, nil
	}
	return true, err
}
