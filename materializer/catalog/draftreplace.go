package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Replace drafts a Patch that replaces an existing row as an Upsert does, except that the columns
// at the positions in keep retain their stored values.
func (d *Drafter) Replace(values []expr.Value, set []bool, keep []int) (mutation.Mutation, error) {
	m, err := d.keyed(mutation.Patch, values, set)
	if err != nil {
		return mutation.Mutation{}, err
	}
	for i := range d.schema.Columns {
		c := &d.schema.Columns[i]
		if d.keyOf[i] || c.Generated != nil || slices.Contains(keep, i) {
			continue
		}
		v, err := d.columnValue(c, values[i], set[i])
		if err != nil {
			return mutation.Mutation{}, err
		}
		if v.IsNull() && c.NotNull {
			return mutation.Mutation{}, d.missingValue(c.Name, nil)
		}
		m.Set = append(m.Set, mutation.Assignment{Column: i, Expr: expr.Literal{Value: v.Clone()}})
	}
	return m, nil
}
