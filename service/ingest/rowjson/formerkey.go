package rowjson

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
)

// followFormerKey sets the primary key of a decoded row that names its target by catalog.Table.FormerKey.
func (d *Drafter) followFormerKey() error {
	values, set := d.decoder.values, d.decoder.set
	place, ok := d.Table.FormerKey()
	if !ok || !set[place] || d.Locate == nil || d.Mode == Insert {
		return nil
	}
	key, err := d.locate([]int{place})
	if err != nil || key == nil && d.Mode == Upsert {
		return err
	}
	if key == nil {
		return problem.New(problem.KeyNotFound, "%s has no row with the _key %s", d.Table.QualifiedName(), values[place])
	}
	set[place] = d.Mode == Upsert
	return d.setKey(key)
}

// FoldedKey returns the places of the columns of a primary key that ignores case, or nil if t has none. The
// rows of such a table are stored by a hidden key.
func FoldedKey(t *catalog.Table) (places []int) {
	i := slices.IndexFunc(t.Keys, func(k *catalog.Key) bool {
		return k.Primary && k.Guard == nil && slices.ContainsFunc(k.Parts, func(p catalog.KeyPart) bool { return p.Expr != nil })
	})
	if i < 0 {
		return nil
	}
	for _, part := range t.ShownParts(t.Keys[i]) {
		place, _ := t.Schema().Column(t.ColumnOf(t.Keys[i].Parts[part]).Name)
		places = append(places, place)
	}
	return places
}

// followFoldedKey sets the hidden key of a decoded row that names its target only by FoldedKey.
func (d *Drafter) followFoldedKey() error {
	if d.Locate == nil || d.Mode == Insert {
		return nil
	}
	set, places, stored := d.decoder.set, FoldedKey(d.Table), d.Table.Schema().Key
	if places == nil || set[stored[len(stored)-1]] || slices.ContainsFunc(places, func(place int) bool { return !set[place] }) {
		return nil
	}
	key, err := d.locate(places)
	if err != nil || key == nil && d.Mode == Upsert {
		return err
	}
	if key == nil {
		return problem.New(problem.KeyNotFound, "%s has no row with this key", d.Table.QualifiedName())
	}
	for _, place := range places {
		set[place] = d.Mode == Upsert
	}
	return d.setKey(key)
}

// locate calls Locate for some columns of the decoded row.
func (d *Drafter) locate(places []int) (_ []datum.Value, err error) {
	var user datum.Value
	if d.Table.Kind == catalog.User && d.decoder.set[0] {
		user = d.decoder.values[0].Clone()
	}
	values := make([]datum.Value, len(places))
	for i, place := range places {
		if values[i], err = drafting.AssignInput(d.Table.Schema().Columns[place], d.decoder.values[place].Clone()); err != nil {
			return nil, err
		}
	}
	return d.Locate(user, places, values)
}

// setKey completes the primary key of the decoded row, which must not contradict it.
func (d *Drafter) setKey(key []datum.Value) error {
	s := d.Table.Schema()
	for i, place := range s.Key {
		if d.decoder.set[place] {
			given, err := drafting.AssignInput(s.Columns[place], d.decoder.values[place])
			if err != nil {
				return err
			}
			if datum.Compare(given, key[i]) != 0 {
				return problem.New(problem.BadRequest, "the row with this _key has another value in the key column %q", s.Columns[place].Name).
					WithHint("change a primary key with UPDATE")
			}
		}
		d.decoder.values[place], d.decoder.set[place] = key[i], true
	}
	return nil
}
