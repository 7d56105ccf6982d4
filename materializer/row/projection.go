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

	// These describe an absent column that a conversion has produced.
	lost      bool // it has no Conversion
	converter *Converter
	inputs    *projection // to Converter.Inputs
}

// converters has the compiled Conversion of each schema version that has a valid one.
type converters map[*Schema]*Converter

func newConverters(versions []*Schema) converters {
	all := converters{}
	for i := 1; i < len(versions); i++ {
		if versions[i].Conversion != nil {
			all[versions[i]], _ = ConverterAt(versions, i) // validate has compiled it
		}
	}
	return all
}

// project returns the projection from the first of versions, whose layout is from, to some columns
// of the last. A column that is absent from the first reads as the result of its conversion, or else
// as the default with which it was added, regardless of its current default.
func (all converters) project(from *layout, versions []*Schema, columns []Column) *projection {
	p := &projection{from: from, columns: make([]projected, len(columns))}
	for i, c := range columns {
		pc := &p.columns[i]
		if pc.from = versions[0].ColumnByID(c.ID); pc.from < 0 {
			at := ConvertedAt(versions, c.ID)
			if at == 0 || all[versions[at]] == nil {
				pc.missing, pc.lost = AddedDefault(versions, c), at > 0
				continue
			}
			pc.converter = all[versions[at]]
			pc.inputs = all.project(from, versions[:at], pc.converter.Inputs)
		}
		pc.casts = Casts(versions, c.ID)
		pc.cast = len(pc.casts) > 0
	}
	return p
}

// convert returns the value of a column that has a converter, or NULL and an error.
func (c *projected) convert(raw []byte) (datum.Value, error) {
	v, err := c.converter.Convert(Row{raw: raw, view: c.inputs})
	if v.IsNull() {
		return v, err
	}
	return Widen(v, c.casts), nil
}

// Unknown reports whether r precedes a conversion that cannot compute its value of column i. Such a
// value reads as NULL, unless a later conversion has derived another from it.
func (r Row) Unknown(i int) bool {
	c := &r.view.columns[i]
	if c.converter == nil {
		return c.lost
	}
	_, err := c.convert(r.raw)
	return err != nil || Row{raw: r.raw, view: c.inputs}.HasUnknown()
}

// HasUnknown reports whether Unknown is true for any column.
func (r Row) HasUnknown() bool {
	for i := 0; i < len(r.view.columns) && !r.view.isNewest; i++ {
		if r.Unknown(i) {
			return true
		}
	}
	return false
}

// CheckConversions returns the error of a Conversion that fails for r.
func (r Row) CheckConversions() error {
	for i := range r.view.columns {
		c := &r.view.columns[i]
		if c.converter == nil {
			continue
		}
		if err := (Row{raw: r.raw, view: c.inputs}).CheckConversions(); err != nil {
			return err
		}
		if _, err := c.convert(r.raw); err != nil {
			return err
		}
	}
	return nil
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
		if v.HasOwnDigits() && len(Casts(versions, c.ID)) == 0 {
			return v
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
