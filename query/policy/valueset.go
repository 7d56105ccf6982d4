package policy

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// ValueSet is an expr.ProbeSet that holds the result of a subquery in memory.
type ValueSet struct {
	Types []datum.Type // of the values of a tuple
	found found
}

// canProbe reports whether values of two types are equal exactly if keyOf encodes them equally.
func canProbe(a, b datum.Type) bool {
	return a.Kind.IsInteger() && b.Kind.IsInteger() ||
		a.Equal(b) && row.CanBeKey(a.Kind) && !a.IsRich() && a.Kind != datum.Real && a.Kind != datum.Double
}

// probe is the form of condition for a large result.
func (q *subquery) probe() expr.Node {
	set := &ValueSet{found: q.found}
	for _, p := range q.programs {
		t := p.Type()
		if t.Kind.IsInteger() {
			t = datum.Type{Kind: datum.BigInt}
		}
		set.Types = append(set.Types, t)
	}
	probe, null := expr.Probe{Set: set, Args: q.values}, unknown(datum.Type{Kind: datum.Bool})
	if q.exists || !q.strict { // NULL and false have the same effect unless it is strict
		return probe
	}
	if q.found.nulls == 0 {
		null = expr.Binary{Op: "AND", L: expr.Unary{Op: "IS NULL", X: q.values[0]}, R: null}
	}
	return expr.Binary{Op: "OR", L: probe, R: null}
}

// Name implements expr.ProbeSet. It is valid only in this process; see Portable.
func (s *ValueSet) Name() string { return fmt.Sprintf("set_%d_%x", s.found.size, s.found.secret) }

// Contains implements expr.ProbeSet.
func (s *ValueSet) Contains(tuple []datum.Value) (bool, error) {
	return s.found.count(keyOf(tuple)) > 0, nil
}

// Tuples yields the tuples in no particular order. Each is valid until the next one.
func (s *ValueSet) Tuples() iter.Seq2[[]datum.Value, error] {
	return func(yield func([]datum.Value, error) bool) {
		buffer := make([]datum.Value, 0, len(s.Types))
		for key := range s.found.keys() {
			if !yield(appendTuple(buffer, key)) {
				return
			}
		}
	}
}

// valueSetOf returns the set and the arguments of n if it probes a ValueSet, and otherwise nil.
func valueSetOf(n expr.Node) (*ValueSet, []expr.Node) {
	probe, _ := n.(expr.Probe)
	set, _ := probe.Set.(*ValueSet)
	return set, probe.Args
}

// Portable returns a condition from Complete in a form whose text is the same on all nodes. The
// result cannot be evaluated.
func Portable(n expr.Node) expr.Node {
	return expr.Rewrite(n, func(n expr.Node) expr.Node {
		if set, args := valueSetOf(n); set != nil {
			return expr.Call{Name: fmt.Sprintf("set_%d_%x", set.found.size, set.found.digest), Args: args}
		}
		return n
	})
}

// Except returns a condition that is true wherever a is true and b is not. If both probe a ValueSet
// and few tuples are only in that of a, it lists their values. Otherwise it is a.
func Except(a, b expr.Node) expr.Node {
	have, args := valueSetOf(a)
	other, otherArgs := valueSetOf(b)
	if have == nil || other == nil || expr.SQL(expr.Array{Elems: args}) != expr.SQL(expr.Array{Elems: otherArgs}) {
		return a
	}
	candidates := have.found.keys()
	if have.found.base == other.found.base {
		candidates = slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(have.found.recent)), maps.Keys(other.found.recent)))
	}
	lists := make([][]expr.Node, len(args))
	for key := range candidates {
		if have.found.count(key) <= 0 || other.found.count(key) > 0 {
			continue
		}
		tuple, err := appendTuple(nil, key)
		if err != nil || len(lists[0]) == predicate.MaxKeys {
			return a
		}
		for i, v := range tuple {
			lists[i] = append(lists[i], expr.Literal{Value: v})
		}
	}
	return inLists(args, lists)
}

// lists returns a condition that is true wherever args are in s.
func (s *ValueSet) lists(args []expr.Node) expr.Node {
	lists := make([][]expr.Node, len(args))
	for tuple, err := range s.Tuples() {
		if err != nil {
			return truth(true)
		}
		for i, v := range tuple {
			lists[i] = append(lists[i], expr.Literal{Value: v})
		}
	}
	return inLists(args, lists)
}

// inLists returns the condition that each of args is in its list.
func inLists(args []expr.Node, lists [][]expr.Node) expr.Node {
	if len(lists[0]) == 0 {
		return truth(false)
	}
	parts := make([]expr.Node, len(args))
	for i, x := range args {
		parts[i] = expr.In{X: x, List: lists[i]}
	}
	return all(parts)
}
