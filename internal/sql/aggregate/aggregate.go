// Package aggregate maintains count, sum and avg under insertions and removals, for live queries and
// materialized views. The former keep the state of a group in memory, and the latter on disk.
package aggregate

import (
	"fmt"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Kind is an aggregate function that needs no more than a Tally.
type Kind uint8

// The kinds of Func.
const (
	Count Kind = iota
	Sum
	Average
)

// Func is a call of an aggregate function. It is immutable; the caller stores a Tally for each group.
type Func struct {
	Kind     Kind
	Of, Type datum.Type // of the argument and of the result
	Distinct bool
}

// Tally is the state of a Func for one group. The zero Tally has no rows.
type Tally struct {
	Count int64 // only for Count
	Sum   RunningSum
}

// New returns the function with the given name, or an error for an unsupported argument.
func New(name string, of datum.Type, distinct bool) (a Func, err error) {
	a = Func{Of: of, Distinct: distinct}
	switch name {
	case "count":
		a.Type = datum.Type{Kind: datum.BigInt}
	case "sum":
		a.Kind = Sum
		a.Type, err = SumType(of)
	case "avg":
		a.Kind = Average
		a.Type, err = AverageType(of)
	default:
		err = fmt.Errorf("unknown aggregate %q", name)
	}
	return a, err
}

// Add adds a row with the argument v to t (n = 1) or removes it (n = -1). v is NULL only for count(*).
// With Distinct, it calls recount, which adds n to the group's rows with an encoded value and returns
// their previous number.
func (a *Func) Add(t *Tally, v datum.Value, n int64, recount func(value []byte) (before int64)) {
	if a.Distinct {
		if before := recount(datum.AppendValue(nil, datum.Canonical(v))); before != 0 && before+n != 0 {
			return
		}
	}
	if a.Kind == Count {
		t.Count += n
	} else {
		t.Sum.Add(v, int(n))
	}
}

// Value returns the result for a group.
func (a *Func) Value(t *Tally) (datum.Value, error) {
	switch a.Kind {
	case Count:
		return datum.IntOf(datum.BigInt, t.Count), nil
	case Average:
		return t.Sum.Average(a.Of), nil
	case Sum:
	}
	return t.Sum.Total(a.Of)
}
