package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
)

// WithHiddenKey returns s, which has no key, with a hidden key column that identifies its rows.
func WithHiddenKey(s *row.Schema) *row.Schema {
	key := row.Column{
		ID: uint32(len(s.Columns) + 1), Name: KeyColumn, Type: expr.Type{Kind: expr.UUID}, NotNull: true, Hidden: true,
		Default: &row.Default{Func: "uuid_v7"},
	}
	return &row.Schema{Version: s.Version, Columns: append([]row.Column{key}, s.Columns...), Key: []int{0}}
}

// HasHiddenKey reports whether t was created without a primary key; see WithHiddenKey.
func (t *Table) HasHiddenKey() bool {
	s := t.Schema()
	return len(s.Key) > 0 && isHiddenKey(&s.Columns[s.Key[len(s.Key)-1]])
}

func isHiddenKey(c *row.Column) bool {
	return c.Hidden && c.Name == KeyColumn && c.Type.Kind == expr.UUID && c.Default != nil
}

// IsPrimary reports whether SQL shows k as the primary key.
func (k *Key) IsPrimary() bool { return k.ID == 0 || k.Primary }

// AddedPrimaryKey returns the key from ADD PRIMARY KEY, or nil. Rows remain stored by their hidden key.
func (t *Table) AddedPrimaryKey() *Key {
	return t.findKey(func(k *Key) bool { return k.Primary && k.Guard == nil })
}

// SyncPrimaryIndex renames or drops the index through which reads find rows by an added primary key,
// and which has the name of that key. With create, it also adds a missing one.
func (a *Alteration) SyncPrimaryIndex(create bool) {
	t := &a.table
	t.Indexes = slices.Clone(t.Indexes)
	switch k, i := t.AddedPrimaryKey(), slices.IndexFunc(t.Indexes, func(ix *Index) bool { return ix.Primary }); {
	case i >= 0 && k == nil:
		t.Indexes = slices.Delete(t.Indexes, i, i+1)
	case i >= 0:
		t.Indexes[i] = new(*t.Indexes[i])
		t.Indexes[i].Name = k.Name
	case k != nil && create:
		t.LastIndex++
		ix := &Index{ID: t.LastIndex, Name: k.Name, Created: k.Created, Ready: t.IsNew(), Primary: true}
		for _, p := range k.Parts[:min(len(k.Parts), maxIndexedColumns)] {
			ix.Columns = append(ix.Columns, p.Column)
		}
		t.Indexes = append(t.Indexes, ix)
	}
}
