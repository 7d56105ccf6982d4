package ddl

import (
	"cmp"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// ReplaceColumn replaces a column that no key mentions with one of another type. Earlier rows are read
// with the conversion, whose Column it sets, or have NULL if that is nil. The caller must check the
// constraints, for example by updating each row in the same batch.
func (e *Editor) ReplaceColumn(t *catalog.Table, place int, typ datum.Type, conversion *row.Conversion, now int64) error {
	a := Alter(t)
	if conversion != nil {
		a.schema.Conversion = new(*conversion)
		a.schema.Conversion.Column = a.nextColumnID()
	}
	if err := a.replaceColumn(place, typ); err != nil {
		return err
	}
	from, to := t.Schema().Columns[place].ID, t.Object()
	to.Column = a.schema.Columns[place].ID
	grants := slices.DeleteFunc(e.Catalog.Rights().GrantsOn(t.Object()), func(g *rights.Grant) bool { return g.Column != from })
	return e.ReplaceTable(a.Table(), now).copyGrants(grants, to).changeSequencesOf(t, func(q *catalog.Sequence) {
		if q.Column == from {
			q.Column = to.Column
		}
	})
}

func (a *Alteration) replaceColumn(place int, typ datum.Type) error {
	t, old, id := &a.table, a.schema.Columns[place], a.nextColumnID()
	def, err := convertedDefault(&old, typ)
	if err = cmp.Or(a.checkRetypable(place), err); err != nil {
		return err
	}
	for _, ix := range a.ownIndexes() {
		if slices.Contains(ix.Columns, old.ID) { // it is built again
			t.LastIndex++
			ix.ID, ix.Ready, ix.Columns = t.LastIndex, t.IsNew(), withID(ix.Columns, old.ID, id)
		}
		if ix.Declared != nil {
			ix.Declared = KeyWithColumn(ix.Declared, old.ID, id)
		}
	}
	t.Comments = maps.Clone(t.Comments)
	if t.Comments[old.ID] != "" {
		t.Comments[id] = t.Comments[old.ID]
		delete(t.Comments, old.ID)
	}
	a.dropDomainChecks(old.Name)
	checks := len(t.Checks)
	a.schema.Columns[place], a.columns = row.Column{ID: id, Name: old.Name, Type: typ, Replaces: old.Number()}, true
	if old.NotNull {
		err = a.SetNotNull(old.Name)
	}
	if len(t.Checks) > checks {
		t.Checks[checks].Unproven = false
	}
	if err != nil || def == nil {
		return err
	}
	return a.SetDefault(old.Name, def)
}

// KeyWithColumn returns a copy of k in which one column ID is replaced with another.
func KeyWithColumn(k *catalog.Key, from, to uint32) *catalog.Key {
	next := *k
	next.Parts, next.Include = slices.Clone(k.Parts), withID(k.Include, from, to)
	for i := range next.Parts {
		if next.Parts[i].Column == from {
			next.Parts[i].Column = to
		}
	}
	if k.References != nil {
		next.References = new(*k.References)
		next.References.Sets = withID(k.References.Sets, from, to)
	}
	return &next
}

func withID(ids []uint32, from, to uint32) []uint32 {
	ids = slices.Clone(ids)
	for i := range ids {
		if ids[i] == from {
			ids[i] = to
		}
	}
	return ids
}
