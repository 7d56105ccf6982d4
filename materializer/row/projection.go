package row

import "kalamlog.dev/kalam/internal/expr"

// projection maps rows of one schema version to the newest version.
type projection struct {
	from     *layout
	columns  []projected
	isNewest bool // the source is the newest version
}

// projected is one column of the newest schema.
type projected struct {
	from    int        // position in the older schema, or -1 if absent
	missing expr.Value // value of an absent column
	cast    bool
	to      expr.Type
}

// newProjection returns the projection from versions[i] to the last of versions. A column that is
// absent from versions[i] reads as the default with which it was added, regardless of its current
// default.
func newProjection(versions []*Schema, i int) *projection {
	old, newest := versions[i], versions[len(versions)-1]
	p := &projection{from: layoutOf(old), isNewest: i == len(versions)-1}
	for _, c := range newest.Columns {
		pc := projected{from: old.ColumnByID(c.ID), to: c.Type}
		if pc.from < 0 {
			pc.missing = AddedDefault(versions[i+1:], c)
		} else {
			pc.cast = !old.Columns[pc.from].Type.Plain().Equal(c.Type.Plain())
		}
		p.columns = append(p.columns, pc)
	}
	return p
}

// AddedDefault returns the literal default of c in the first of versions that has the column, cast
// to the current type of c.
func AddedDefault(versions []*Schema, c Column) expr.Value {
	for _, s := range versions {
		i := s.ColumnByID(c.ID)
		if i < 0 {
			continue
		}
		d := s.Columns[i].Default
		if d == nil || d.Func != "" {
			return expr.Value{}
		}
		v, _, err := expr.DecodeValue(d.Literal)
		if err != nil || v.IsNull() {
			return expr.Value{}
		}
		pc := projected{to: c.Type}
		return pc.widen(v)
	}
	return expr.Value{}
}

// widen casts v to the newer type. The catalog allows only type changes whose casts cannot fail.
func (c *projected) widen(v expr.Value) expr.Value {
	w, err := expr.CastValue(v, c.to)
	if err != nil {
		return expr.Value{}
	}
	return w
}
