package exec

import (
	"math"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/aggregate"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

type aggregateCall struct {
	*plan.Aggregate
	of      datum.Type // of the first argument
	order   ordering
	columns []plan.Column              // those of the order, and then the arguments
	compare func(a, b datum.Value) int // for the last argument
}

func (p *planner) aggregate(of *plan.Aggregate) *aggregateCall {
	a := &aggregateCall{Aggregate: of, order: p.ordering(of.Order), columns: append(plan.ColumnsOf(of.Order), of.Args...)}
	if n := len(of.Args); n > 0 {
		a.of, a.compare = p.Fields[of.Args[0]].Type, p.Fields[of.Args[n-1]].Type.Comparer()
	}
	return a
}

// accumulator is the state of an aggregate for one group.
type accumulator struct {
	count    int64
	sum      aggregate.RunningSum
	float    float64 // rounded at each step, as in DuckDB and PostgreSQL
	args     [2]datum.Value
	list     []datum.Value
	unsorted [][]datum.Value
	seen     counter
}

func (a *aggregateCall) add(x *run, s *accumulator) error {
	if a.Filter != nil {
		if ok, err := x.holds(a.Filter); !ok {
			return err
		}
	}
	var args [2]datum.Value
	for i, c := range a.Args {
		args[i] = x.frame[c]
		if args[i].IsNull() && !a.KeepsNulls {
			return nil
		}
	}
	if a.Distinct {
		if before, err := s.seen.add(x, a.Args, 1); before > 0 || err != nil {
			return err
		}
	}
	if len(a.order) > 0 {
		s.unsorted = append(s.unsorted, x.save(nil, a.columns))
	} else {
		a.fold(s, args[:len(a.Args)])
	}
	if len(s.unsorted)+len(s.list) == 0 {
		return nil
	}
	return x.reserve(len(a.order)*valueBytes + args[0].Size() + args[1].Size())
}

func (a *aggregateCall) fold(s *accumulator, args []datum.Value) {
	s.count++
	if s.count == 1 {
		copy(s.args[:], args)
	}
	switch last := len(args) - 1; a.Function {
	case plan.Sum, plan.Average:
		if isFloat(a.of.Kind) {
			s.float += args[0].Float()
		} else {
			s.sum.Add(args[0], 1)
		}
	case plan.Min, plan.Max:
		if c := a.compare(args[last], s.args[last]); c != 0 && (c > 0) == (a.Function == plan.Max) {
			copy(s.args[:], args)
		}
	case plan.Collect, plan.Concatenate:
		s.list = append(s.list, args[0])
	case plan.Count, plan.First, plan.Variance:
	}
}

func (a *aggregateCall) result(s *accumulator) (datum.Value, error) {
	slices.SortStableFunc(s.unsorted, a.order.compare)
	for _, row := range s.unsorted {
		a.fold(s, row[len(a.order):])
	}
	if s.count == 0 && a.Function != plan.Count {
		return datum.Value{}, nil
	}
	switch a.Function {
	case plan.Count:
		return datum.IntOf(datum.BigInt, s.count), nil
	case plan.Sum, plan.Average:
		return a.total(s)
	case plan.Collect:
		return datum.ListOf(s.list), nil
	case plan.Concatenate:
		texts := make([]string, len(s.list))
		for i, v := range s.list {
			texts[i] = v.Str()
		}
		return datum.TextOf(strings.Join(texts, s.args[1].Str())), nil
	case plan.Min, plan.Max, plan.First, plan.Variance:
	}
	return s.args[0], nil
}

func (a *aggregateCall) total(s *accumulator) (datum.Value, error) {
	switch average := a.Function == plan.Average; {
	case math.IsInf(s.float, 0) || math.IsNaN(s.float):
		return datum.Value{}, errExpression
	case isFloat(a.of.Kind) && average:
		return datum.FloatOf(datum.Double, s.float/float64(s.count)), nil
	case isFloat(a.of.Kind):
		return datum.FloatOf(datum.Double, s.float), nil
	case average:
		return s.sum.Average(a.of), nil
	}
	v, err := s.sum.Total(a.of)
	if err != nil {
		return v, errExpression
	}
	return v, nil
}
