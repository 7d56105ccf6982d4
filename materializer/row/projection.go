package row

import "kalamlog.dev/kalam/internal/expr"

// projection reads rows of an older schema version as the newest.
type projection struct {
	from     *layout
	columns  []projected
	isNewest bool // the newest version's own
}

// projected is one column of the newest schema.
type projected struct {
	from    int        // place in the older schema, -1: not there
	missing expr.Value // what it reads as then
	cast    bool
	to      expr.Type
}

// newProjection makes the projection from versions[i] to the last of versions. A column that
// versions[i] lacks reads as the default that it was added with, whatever its default is today.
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

// AddedDefault finds the version that added the column and returns its literal default as a value
// of the column's type now.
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

// widen casts v to the newer type. Schema changes are limited to casts that cannot fail (see
// checkWidening).
func (c *projected) widen(v expr.Value) expr.Value {
	w, err := expr.CastValue(v, c.to)
	if err != nil {
		return expr.Value{}
	}
	return w
}
