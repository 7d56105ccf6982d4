package rowjson

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// migration carries rows that were accepted for an earlier schema version through the later ones, as if
// they had been stored. An omitted column gets its first constant default, or else its current one.
type migration struct {
	decoder *decoder
	steps   []migrationStep
}

// migrationStep leads from one schema version to the next.
type migrationStep struct {
	versions  []*row.Schema  // these two
	converts  uint32         // the Number of the column that the second converts, or 0
	converter *row.Converter // nil if its values cannot be computed
	precedes  bool           // the type of that column changes only in the following version
}

// member is what a row says about a column.
type member struct {
	value datum.Value
	given bool
	kept  bool // see Drafter.Keep
	typed bool // value already has the column's next type
}

// Migrate makes d read rows, Rest and Keep with the columns of accepted. later has the schema versions
// that follow its last one, up to that of d.Table.
func (d *Drafter) Migrate(accepted *catalog.Table, later []*row.Schema) error {
	m := &migration{decoder: newDecoder(accepted, d.decoder.hidden)}
	versions := slices.Concat([]*row.Schema{accepted.Schema()}, later)
	for i := 1; i < len(versions); i++ {
		step, err := newMigrationStep(versions[i-1 : i+1])
		if err != nil {
			return err
		}
		m.steps = append(m.steps, step)
	}
	d.migration = m
	return nil
}

func newMigrationStep(versions []*row.Schema) (s migrationStep, err error) {
	from, to := versions[0], versions[1]
	s.versions = versions
	if c := to.Conversion; c != nil {
		s.converts = to.Columns[to.ColumnByID(c.Column)].Number()
		s.converter, err = row.ConverterAt(versions, 1)
	} else if u := to.Using; u != nil {
		result := from.Columns[placeOfNumber(from, u.Column)]
		s.converts, s.precedes = u.Column, !result.Type.Plain().Equal(u.Type.Plain())
		if u.Conversion != nil {
			result.Type = u.Type
			s.converter, err = row.NewConverter(u.Conversion, from.Columns, result)
		}
	}
	return s, err
}

func placeOfNumber(s *row.Schema, number uint32) int {
	return slices.IndexFunc(s.Columns, func(c row.Column) bool { return c.Number() == number })
}

// decodeEarlier is decode for a Drafter with a migration.
func (d *Drafter) decodeEarlier(raw []byte) error {
	from := d.migration.decoder
	err := from.decode(raw)
	if err == nil {
		err = d.complete(from)
	}
	members := make([]member, len(from.columns))
	for i := range members {
		members[i] = member{value: from.values[i], given: from.set[i], kept: slices.Contains(d.Keep, i)}
	}
	for i := 0; i < len(d.migration.steps) && err == nil; i++ {
		members, err = d.migration.steps[i].apply(members, d.Mode == Insert || d.Mode == Upsert)
	}
	if err != nil {
		return err
	}
	d.decoder.version, d.Keep = from.version, nil
	for i, f := range members {
		d.decoder.values[i], d.decoder.set[i] = f.value, f.given && (d.Mode != Delete || d.Table.Schema().IsKey(i))
		if f.kept {
			d.Keep = append(d.Keep, i)
		}
	}
	return nil
}

// apply returns the members of a row in the next version. whole tells that omitted columns have their defaults.
func (s *migrationStep) apply(members []member, whole bool) ([]member, error) {
	from, to := s.versions[0], s.versions[1]
	for i, f := range members {
		if whole && !f.given && !f.kept {
			v := row.AddedDefault(s.versions[:1], from.Columns[i])
			members[i] = member{value: v, given: !v.IsNull()}
		}
	}
	next := make([]member, len(to.Columns))
	for i := range to.Columns {
		c := &to.Columns[i]
		place := placeOfNumber(from, c.Number())
		if place < 0 {
			continue
		}
		f, err := members[place], error(nil)
		switch {
		case s.converts == c.Number():
			f, err = s.convert(members, place, whole)
		case f.typed:
			f.typed = false
		case f.given && !f.value.IsNull():
			if f.value = row.Widen(f.value, row.Casts(s.versions, c.ID)); f.value.IsNull() {
				err = errUnconverted(c)
			}
		}
		if err != nil {
			return nil, err
		}
		next[i] = f
	}
	return next, nil
}

// convert returns the converted member of the column at a place.
func (s *migrationStep) convert(members []member, place int, whole bool) (member, error) {
	from := s.versions[0]
	if f := members[place]; s.converter == nil {
		if f.given || whole && !f.kept && !isComputed(&from.Columns[place]) {
			return member{}, errUnconverted(&from.Columns[place])
		}
		return f, nil
	}
	inputs := make(datum.Values, len(s.converter.Inputs))
	for i, c := range s.converter.Inputs {
		switch f := members[from.ColumnByID(c.ID)]; {
		case f.given && c.Generated == nil:
			inputs[i] = c.Trim(f.value)
		case whole && !f.kept && !isComputed(&c): // it is NULL
		case members[place].given:
			return member{}, errUnconverted(&from.Columns[place])
		default:
			return members[place], nil
		}
	}
	v, err := s.converter.Convert(inputs)
	return member{value: v, given: true, typed: s.precedes}, err
}

// isComputed reports whether the value of an omitted column is unknown until its row is written.
func isComputed(c *row.Column) bool {
	return c.Hidden || c.Generated != nil || c.Default != nil && c.Default.Func != ""
}

func errUnconverted(c *row.Column) error {
	return problem.New(problem.InvalidValue, "the type of column %q has changed, and the row's value cannot be converted", c.Name)
}
