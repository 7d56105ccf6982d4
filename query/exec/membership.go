package exec

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

// membership filters by = ANY with a binary search. The expression would compare each row with each
// element.
type membership struct {
	in operator
	*plan.Membership
}

func (m *membership) describe() (string, []operator) { return "", []operator{m.in} }

func (m *membership) run(x *run, emit func() error) (err error) {
	values, known := x.lists[m]
	if !known {
		if values, err = x.valuesOf(m.Among); err != nil {
			return err
		}
		slices.SortFunc(values, compareKeys)
		if x.lists == nil {
			x.lists = map[*membership][]datum.Value{}
		}
		x.lists[m] = values
	}
	return m.in.run(x, func() error {
		v, err := x.eval(m.Value)
		if v.IsNull() {
			return err
		}
		if _, found := slices.BinarySearchFunc(values, v, compareKeys); !found {
			return nil
		}
		return emit()
	})
}
