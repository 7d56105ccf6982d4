package result

import (
	"kalamlog.dev/kalam/internal/sql/aggregate"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// Aggregate is a compiled call of an aggregate function.
type Aggregate struct {
	Type datum.Type // result type

	name     string
	arg      *expr.Program  // nil: count(*)
	function aggregate.Func // unless it is min or max
	filter   *expr.Program  // FILTER (WHERE ...); nil: all rows
}

// NewAggregate compiles name(arg). It rejects an argument of an unsupported type.
func NewAggregate(name string, arg, filter *expr.Program, distinct bool) (Aggregate, error) {
	a := Aggregate{name: name, arg: arg, filter: filter}
	if arg != nil {
		a.Type = arg.Type()
	}
	if name == "min" || name == "max" { // DISTINCT has no effect
		return a, nil
	}
	var err error
	a.function, err = aggregate.New(name, a.Type, distinct)
	a.Type = a.function.Type
	return a, err
}

// newAccumulator returns an empty accumulator. For min and max, at least spare values can be
// removed before it fails with ErrRebuild.
func (a *Aggregate) newAccumulator(spare int) accumulator {
	if a.name == "min" || a.name == "max" {
		return newMinMax(a.Type, a.name == "max", spare)
	}
	t := &tally{function: &a.function}
	if a.function.Distinct {
		t.rows = map[string]int64{}
	}
	return t
}

// accumulate adds row to acc (n = 1) or removes it (n = -1).
func (a *Aggregate) accumulate(acc accumulator, row datum.Row, n int) (grown int, err error) {
	if a.filter != nil {
		if ok, err := a.filter.Match(row); !ok || err != nil {
			return 0, err
		}
	}
	if a.arg == nil {
		return acc.add(datum.Value{}, n), nil
	}
	v, err := a.arg.Eval(row)
	if err != nil || v.IsNull() {
		return 0, err
	}
	return acc.add(v, n), nil
}
