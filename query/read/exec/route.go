package exec

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/read/access"
)

var errTooManyKeys = &Fallback{Reason: "its conditions list too many values for an index"}

// path returns the path for the current values of the bounds, or nil if they admit no row.
func (r *route) path(x *run, op *plan.Scan) (*access.Path, error) {
	if r.key != nil {
		return r.keyPath(x, op)
	}
	rows := x.candidates(op)
	for _, b := range r.bounds {
		if len(b.Values) == 0 {
			narrowByConstant(rows, op, b)
			continue
		}
		values, err := x.valuesOf(b)
		if len(values) == 0 {
			return nil, err
		}
		place, _ := op.ExtendedPlace(b.Column)
		limit := limitOf(b, values)
		rows.Narrow(place, &limit)
	}
	if r.search != nil {
		return r.search.path(x, rows, r.index)
	}
	switch path := access.Through(r.index, rows, r.order); {
	case path != nil && len(path.Keys)+len(path.Ranges) == 0:
		return nil, nil
	case path == nil, r.sample.Limited() && !path.Limited(), len(r.order) > 0 && !path.Ordered:
		return nil, errTooManyKeys
	default:
		// The longest list of values does not count against the limit of steps.
		x.extraSteps = max(x.extraSteps, (len(path.Keys)+len(path.Ranges))*(stepsPerSeek*len(path.Partitions)+stepsPerFetch))
		return path, nil
	}
}

func (r *route) keyPath(x *run, op *plan.Scan) (_ *access.Path, err error) {
	key := make([]datum.Value, len(r.key))
	for i, s := range r.key {
		if key[i], err = x.eval(s); key[i].IsNull() {
			return nil, err
		}
	}
	return access.ToKeys(op.Table, key), nil
}

// valuesOf returns the values of a bound that are not NULL. There are none after an error.
func (x *run) valuesOf(b *plan.Bound) (all []datum.Value, _ error) {
	if b.Limit != nil {
		all = slices.Clone(b.Limit.Values)
	}
	for _, s := range b.Values {
		if ends, ok := x.clock.ends(b, s); ok {
			all = append(all, ends[:]...)
			continue
		}
		switch v, err := x.eval(s); {
		case err != nil:
			return nil, err
		case v.Kind() == datum.List:
			all = append(all, v.List()...)
		default:
			all = append(all, v)
		}
	}
	return slices.DeleteFunc(all, datum.Value.IsNull), nil
}

func limitOf(b *plan.Bound, values []datum.Value) operand.Limit {
	if b.Relation == plan.AtMost {
		return operand.Limit{High: slices.MaxFunc(values, compareKeys), Below: b.Strict}
	}
	if b.Relation == plan.AtLeast {
		return operand.Limit{Low: slices.MinFunc(values, compareKeys), Above: b.Strict}
	}
	return operand.Limit{Values: values}
}

// compareKeys compares two values of a bound. Integers and timestamps may differ in their kinds.
func compareKeys(a, b datum.Value) int {
	if a.Kind() != b.Kind() {
		return cmp.Compare(a.Int(), b.Int())
	}
	return datum.Compare(a, b)
}

func (r *route) String() string {
	if r.search != nil {
		return "inverted index " + r.search.index.Name
	}
	return r.sample.String()
}
