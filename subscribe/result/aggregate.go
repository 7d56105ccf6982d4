package result

import (
	"fmt"

	"kalamlog.dev/kalam/internal/expr"
)

// Aggregate is a compiled call of an aggregate function.
type Aggregate struct {
	Type expr.Type // result type

	name     string
	arg      *expr.Program // nil: count(*)
	distinct bool
	filter   *expr.Program // FILTER (WHERE ...); nil: all rows
}

// NewAggregate compiles name(arg). It rejects an argument of an unsupported type.
func NewAggregate(name string, arg, filter *expr.Program, distinct bool) (Aggregate, error) {
	a := Aggregate{name: name, arg: arg, filter: filter, distinct: distinct}
	var err error
	switch name {
	case "count":
		a.Type = expr.Type{Kind: expr.BigInt}
	case "sum":
		a.Type, err = expr.SumType(arg.Type())
	case "avg":
		a.Type, err = expr.AverageType(arg.Type())
	case "min", "max":
		a.Type, a.distinct = arg.Type(), false // DISTINCT has no effect
	default:
		err = fmt.Errorf("no aggregate %s", name)
	}
	return a, err
}

// newAccumulator returns an empty accumulator. For min and max, at least spare values can be
// removed before it fails with ErrRebuild.
func (a *Aggregate) newAccumulator(spare int) accumulator {
	var acc accumulator
	switch a.name {
	case "sum", "avg":
		acc = &sum{of: a.arg.Type(), average: a.name == "avg"}
	case "min", "max":
		acc = newMinMax(a.name == "max", spare)
	default:
		acc = &counter{}
	}
	if a.distinct {
		return &distinct{of: acc, rows: map[string]int64{}}
	}
	return acc
}

// accumulate adds row to acc (n = 1) or removes it (n = -1).
func (a *Aggregate) accumulate(acc accumulator, row expr.Row, n int) (grown int, err error) {
	if a.filter != nil {
		if ok, err := a.filter.Match(row); !ok || err != nil {
			return 0, err
		}
	}
	if a.arg == nil {
		return acc.add(expr.Value{}, n), nil
	}
	v, err := a.arg.Eval(row)
	if err != nil || v.IsNull() {
		return 0, err
	}
	return acc.add(v, n), nil
}
