package row

import "kalamlog.dev/kalam/internal/sql/datum"

// projection maps rows of one schema version to the newest version.
type projection struct {
	from     *layout
	columns  []projected
	isNewest bool // the source is the newest version
}

// projected is one column of the newest schema.
type projected struct {
	from    int         // position in the older schema, or -1 if absent
	missing datum.Value // value of an absent column
	cast    bool
	casts   []Cast
}

// newProjection returns the projection from versions[i] to the last of versions. A column that is
// absent from versions[i] reads as the default with which it was added, regardless of its current
// default.
func newProjection(versions []*Schema, i int) *projection {
	old, newest := versions[i], versions[len(versions)-1]
	p := &projection{from: layoutOf(old), isNewest: i == len(versions)-1}
	for _, c := range newest.Columns {
		pc := projected{from: old.ColumnByID(c.ID)}
		if pc.from < 0 {
			pc.missing = AddedDefault(versions[i+1:], c)
		} else {
			pc.casts = Casts(versions[i:], c.ID)
			pc.cast = len(pc.casts) > 0
		}
		p.columns = append(p.columns, pc)
	}
	return p
}

// AddedDefault returns the literal default of c in the first of versions that has the column, cast
// to the current type of c.
func AddedDefault(versions []*Schema, c Column) datum.Value {
	for _, s := range versions {
		i := s.ColumnByID(c.ID)
		if i < 0 {
			continue
		}
		d := s.Columns[i].Default
		if d == nil || d.Func != "" {
			return datum.Value{}
		}
		v, _, err := datum.DecodeValue(d.Literal)
		if err != nil || v.IsNull() {
			return datum.Value{}
		}
		if !c.Stepwise {
			return Widen(v, []Cast{{To: c.Type}})
		}
		return Widen(v, append([]Cast{{To: s.Columns[i].Type}}, Casts(versions, c.ID)...))
	}
	return datum.Value{}
}

// Cast is one conversion of a stored value. From is nil if the type change was not stepwise.
type Cast struct {
	From *datum.Type
	To   datum.Type

	KeepsScales bool // see Column
}

// Casts returns the conversions of a column from the first of versions that has it to the last.
func Casts(versions []*Schema, column uint32) (casts []Cast) {
	var before *datum.Type
	for _, s := range versions {
		i := s.ColumnByID(column)
		if i < 0 {
			continue
		}
		switch c, last := &s.Columns[i], len(casts)-1; {
		case before == nil || before.Plain().Equal(c.Type.Plain()):
		case c.Stepwise:
			casts = append(casts, Cast{From: before, To: c.Type, KeepsScales: c.KeepsScales})
		case last >= 0:
			casts[last].To = c.Type
		default:
			casts = append(casts, Cast{To: c.Type})
		}
		before = &s.Columns[i].Type
	}
	return casts
}

// Widen applies casts to v. They can fail only in the history of a converted key, and then give NULL.
func Widen(v datum.Value, casts []Cast) datum.Value {
	for _, c := range casts {
		var err error
		switch {
		case c.KeepsScales:
			v, err = datum.CastExact(v, c.To)
		case c.From != nil:
			v, err = datum.CastTyped(v, *c.From, c.To)
		default:
			v, err = datum.CastValue(v, c.To)
		}
		if err != nil {
			return datum.Value{}
		}
	}
	return v
}
