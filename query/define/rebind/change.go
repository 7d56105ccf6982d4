package rebind

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/define/resultcolumn"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read"
)

// Change is what dependents must follow. One of its fields is set.
type Change struct {
	Columns  []read.TypeChange
	Function string // the identity of a replaced function
	Label    *Label
}

// Retyped returns the change in which columns of t get the types that they have in next.
func Retyped(t *catalog.Table, next *row.Schema) (change Change) {
	for _, old := range t.Schema().Columns {
		i := slices.IndexFunc(next.Columns, func(c row.Column) bool { return c.Number() == old.Number() })
		if i >= 0 && !bindsAlike(old, next.Columns[i]) {
			change.Columns = append(change.Columns, read.TypeChange{
				Namespace: t.Namespace, Name: t.Name, Column: old.Name, Reinterprets: reinterprets(old.Type, next.Columns[i].Type),
			})
		}
	}
	return change
}

// Converting returns the change with a further column, which a conversion may replace.
func (change Change) Converting(t *catalog.Table, column string) Change {
	if !slices.ContainsFunc(change.Columns, func(c read.TypeChange) bool { return c.Column == column }) {
		change.Columns = append(slices.Clip(change.Columns), read.TypeChange{Namespace: t.Namespace, Name: t.Name, Column: column, Alike: true})
	}
	return change
}

// bindsAlike reports whether expressions are compiled alike for two columns. Lengths do not matter.
func bindsAlike(a, b row.Column) bool {
	return a.Type.Plain().Equal(b.Type.Plain()) && a.Type.Format().Is(b.Type.Format()) &&
		resultcolumn.IsBareNumeric(a.Type) == resultcolumn.IsBareNumeric(b.Type) && (a.Spelling == "bpchar") == (b.Spelling == "bpchar")
}

// reinterprets reports whether values become texts or documents, which have another order and another
// equality. A condition such as n < '10' would still bind, but select other rows.
func reinterprets(from, to datum.Type) bool {
	from, to = from.Base(), to.Base()
	if from.Enum != nil && from.Enum.Name == ReplacedEnum {
		return false
	}
	isText := from.Kind == datum.Text && from.Enum == nil && from.Format() == nil
	return !isText && (to.Kind == datum.Text || to.Kind.IsJSON() && !from.Kind.IsJSON())
}

// Parts returns the checks, indexes, defaults and generated columns of t that the change concerns.
func (change Change) Parts(t *catalog.Table) []Dependent {
	return slices.DeleteFunc(partsOf(t), func(d Dependent) bool {
		if change.Function != "" {
			return !d.Calls(change.Function) || !d.Inlines()
		}
		return !slices.ContainsFunc(change.Columns, func(c read.TypeChange) bool { return (!c.Alike || d.Kind == Generated) && d.uses(c.Column) })
	})
}

// columns returns the columns whose readers the change concerns at first.
func (change Change) columns() []read.TypeChange {
	if change.Label != nil {
		return change.Label.columns()
	}
	return change.Columns
}

// Views returns the views of any kind that the change may concern, each after those that it reads.
func (change Change) Views(c *catalog.Catalog) []*catalog.StoredView {
	var all []*catalog.StoredView
	for _, v := range c.Dependents() {
		direct := slices.ContainsFunc(change.columns(), func(column read.TypeChange) bool { return column.IsReadBy(v) }) ||
			change.replacesEnum() && change.isNamedBy(viewOf(c, v).View) || change.Function != "" && v.Table != nil && viewOf(c, v).Calls(change.Function)
		if direct && !slices.Contains(all, v) {
			all = append(c.DependentViews(v.QualifiedName(), all), v)
		}
	}
	slices.Reverse(all)
	return all
}

// policies returns the policies that read one of some columns, have inlined the replaced function, or name the
// replaced enum.
func (change Change) policies(c *catalog.Catalog, columns []read.TypeChange) (all []Dependent) {
	if change.Function != "" {
		return slices.DeleteFunc(All(c), func(d Dependent) bool { return d.Policy == nil || !d.Calls(change.Function) })
	}
	all = change.castingPolicies(c)
	for _, column := range columns {
		t := c.TableNamed(column.Namespace, column.Name)
		if t == nil || column.Alike {
			continue
		}
		for _, p := range policy.Reading(c, t, column.Column) {
			if !slices.ContainsFunc(all, func(d Dependent) bool { return d.Policy == p }) {
				all = append(all, policyOf(c, p))
			}
		}
	}
	return all
}
