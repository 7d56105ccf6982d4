package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// Replace drafts a Patch that replaces an existing row as an Upsert does, except that the columns
// at the positions in keep retain their stored values.
func (d *Drafter) Replace(values []expr.Value, set []bool, keep []int) (Mutation, error) {
	m, err := d.keyed(Patch, values, set)
	if err != nil {
		return Mutation{}, err
	}
	for i := range d.schema.Columns {
		c := &d.schema.Columns[i]
		if d.keyOf[i] || c.Generated != nil || slices.Contains(keep, i) {
			continue
		}
		v, err := d.columnValue(c, values[i], set[i])
		if err != nil {
			return Mutation{}, err
		}
		if v.IsNull() && c.NotNull {
			return Mutation{}, d.missingValue(c.Name, nil)
		}
		m.Set = append(m.Set, Assignment{Column: i, Expr: expr.Literal{Value: v.Clone()}})
	}
	return m, nil
}
