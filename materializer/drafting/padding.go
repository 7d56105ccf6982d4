package drafting

import (
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// A char(n) column from before feature.Safeguards holds its values as they were written, and its keys
// compare their bytes. A new value therefore takes the padding of an equal one that is already stored.

// StoredKeys is the committed state of a node.
type StoredKeys interface {
	Catalog() *catalog.Catalog
	// HasKey reports whether a row has a value of a primary key or unique constraint.
	HasKey(catalog.TableKey, catalog.KeyValue) (bool, error)
}

func mayBePadded(c row.Column) bool { return c.IsChar() && !c.Trimmed }

// paddedKeys returns the keys of t that have such a column, with the primary key last.
func paddedKeys(t *catalog.Table) []*catalog.Key {
	if !slices.ContainsFunc(t.Schema().Columns, mayBePadded) || validate.Keyable(t) != nil {
		return nil
	}
	keys := slices.DeleteFunc(t.DeclaredKeys(), func(k *catalog.Key) bool {
		return !k.IsPlain() || !slices.ContainsFunc(k.Parts, func(p catalog.KeyPart) bool { return mayBePadded(*t.ColumnOf(p)) })
	})
	slices.Reverse(keys)
	return keys
}

// StoredKey returns the values of a primary key with the padding under which its row is stored.
func StoredKey(t *catalog.Table, state StoredKeys, key []datum.Value) ([]datum.Value, error) {
	if keys := paddedKeys(t); len(keys) > 0 && keys[len(keys)-1].ID == 0 {
		return storedPadding(t, state, keys[len(keys)-1], key)
	}
	return key, nil
}

// storedPadding looks for a value of k as it is given, without padding, and with full padding. It
// returns the first form that is stored, or else the given one.
func storedPadding(t *catalog.Table, state StoredKeys, k *catalog.Key, given []datum.Value) ([]datum.Value, error) {
	target := catalog.TableKey{Table: t, Key: k}
	if !k.IsUnique() {
		target = state.Catalog().Target(t, k)
	}
	if target.Key == nil || slices.ContainsFunc(given, datum.Value.IsNull) {
		return given, nil
	}
	trimmed, padded := slices.Clone(given), slices.Clone(given)
	for i, p := range k.Parts {
		if c := t.ColumnOf(p); mayBePadded(*c) {
			trimmed[i] = row.TrimSpaces(given[i])
			padded[i] = datum.TextOf(fmt.Sprintf("%-*s", c.Type.Width, trimmed[i].Str()))
		}
	}
	if slices.Equal(trimmed, padded) {
		return given, nil
	}
	for _, parts := range [][]datum.Value{given, trimmed, padded} {
		prefix, err := catalog.EncodeParts(parts)
		if err != nil {
			return nil, err
		}
		if found, err := state.HasKey(target, catalog.KeyValue{Parts: parts, Prefix: prefix}); found || err != nil {
			return parts, err
		}
	}
	return given, nil
}

// KeepPadding makes d store the values of such columns as they are given.
func (d *Drafter) KeepPadding() { d.paddedKeys = nil }

// matchPadding applies storedPadding to the keys of a row.
func (d *Drafter) matchPadding(values []datum.Value) error {
	for _, k := range d.paddedKeys {
		parts := make([]datum.Value, len(k.Parts))
		for i, p := range k.Parts {
			parts[i] = values[d.schema.ColumnByID(p.Column)]
		}
		parts, err := storedPadding(d.table, d.ids.Keys, k, parts)
		if err != nil {
			return err
		}
		for i, p := range k.Parts {
			values[d.schema.ColumnByID(p.Column)] = parts[i]
		}
	}
	return nil
}
