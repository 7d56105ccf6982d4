package rowjson

import (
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
	var user datum.Value
	if d.Table.Kind == catalog.User && set[0] {
		user = values[0].Clone()
	}
	key, err := d.Locate(user, values[place].Clone())
	if err != nil || key == nil && d.Mode == Upsert {
		return err
	}
	if key == nil {
		return problem.New(problem.KeyNotFound, "%s has no row with the _key %s", d.Table.QualifiedName(), values[place])
	}
	set[place] = d.Mode == Upsert
	return d.setKey(key)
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
