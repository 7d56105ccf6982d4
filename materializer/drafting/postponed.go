package drafting

import (
	"slices"

	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// CallsFunction reports whether the default of a column calls a function that was not inlined.
func CallsFunction(c *row.Column) bool {
	return c.Default != nil && c.Default.Source != nil && c.Default.Source.Called
}

// PostponeCalls leaves the defaults that call functions to Resume, because they need a transaction. A row
// that needs one becomes tentative, and has the positions of these columns after its values.
func (d *Drafter) PostponeCalls() *Drafter {
	for i := range d.schema.Columns {
		if CallsFunction(&d.schema.Columns[i]) {
			d.postponed = append(d.postponed, i)
		}
	}
	return d
}

// Postpones reports whether Put would leave a column of a row to Resume.
func (d *Drafter) Postpones(set []bool) bool {
	return slices.ContainsFunc(d.postponed, func(i int) bool { return !set[i] })
}

// Resume computes the postponed defaults of m, if it has any.
func (d *Drafter) Resume(m *mutation.Mutation) error {
	if !isTentative(m) {
		return nil
	}
	width := len(d.schema.Columns)
	values, err := ValuesOf(d.table, m)
	if err != nil || len(values) == width {
		return err
	}
	set := slices.Repeat([]bool{true}, width)
	for _, place := range values[width:] {
		set[place.Int()] = false
	}
	d.SpreadTo(m.Partition.ID)
	next, _, err := d.putTentative(m.Op, values, set)
	m.Partition, m.Key, m.Row = next.Partition, next.Key, next.Row
	return err
}
