package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/typing"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

const notDistinct = "IS NOT DISTINCT FROM"

// equality is a join condition that can be a part of the join key.
type equality struct {
	op    string // = or notDistinct
	sides [2]expr.Node
	exact bool // the comparison is known to convert no two values to the same one
}

// equalities separates the key of a join from its other conditions.
func (k keyFinder) equalities(r *relation) (key []equality, others []expr.Node) {
	for _, n := range r.conditions {
		if e, ok := k.equalityOf(n, r.inputs[0], r.inputs[1]); ok {
			// A written notDistinct must not change the key or the jobs that earlier releases gave to a query.
			e.exact = e.exact && (e.op == "=" || r.generated)
			key = append(key, e)
		} else {
			others = append(others, n)
		}
	}
	return key, others
}

// equalityOf recognizes a condition that equates a value of left with one of right.
func (k keyFinder) equalityOf(n expr.Node, left, right *relation) (equality, bool) {
	b, _ := n.(expr.Binary)
	if c, _ := b.L.(expr.Call); b.Op == "=" && c.Name == "pg_numeric_compare" && expr.SQL(b.R) == "0" {
		b.L, b.R = c.Args[0], c.Args[1] // PostgreSQL's dialect, for numbers that no DECIMAL covers
	}
	if !left.provides(b.L) {
		b.L, b.R = b.R, b.L
	}
	if b.Op != "=" && b.Op != notDistinct || !left.provides(b.L) || !right.provides(b.R) || symbolsIn(b.L) == nil || symbolsIn(b.R) == nil {
		return equality{}, false
	}
	x, y := k.symbols.typeOf(b.L).Plain(), k.symbols.typeOf(b.R).Plain()
	e := equality{b.Op, [2]expr.Node{b.L, b.R}, comparesExactly(x, y) || b.Op == notDistinct && x.Equal(y)}
	switch {
	case b.Op == notDistinct && k.symbols.version == flowplan.FirstVersion:
	case e.exact || isNumber(x) && isNumber(y) || isInstant(x) && isInstant(y):
		return e, true
	case b.Op == "=" && x.Kind.IsNumeric() && y.Kind.IsNumeric(): // t holds one side, so a value that overflows has no partner
		t, _ := typing.ForComparison(typing.Static{Type: x}, typing.Static{Type: y}, true)
		e.sides = [2]expr.Node{k.symbols.tryCast(b.L, t), k.symbols.tryCast(b.R, t)}
		return e, true
	}
	return equality{}, false
}

// factored rewrites each condition (a AND b) OR (a AND c) to the two conditions a and b OR c.
func factored(conditions []expr.Node) (all []expr.Node) {
	for _, n := range conditions {
		b, _ := n.(expr.Binary)
		if b.Op != "OR" {
			all = append(all, n)
			continue
		}
		var left []expr.Node
		right := factored(expr.Conjuncts(b.R))
		for _, x := range factored(expr.Conjuncts(b.L)) {
			if i := slices.IndexFunc(right, func(y expr.Node) bool { return sameCondition(x, y) }); i >= 0 {
				all, right = append(all, x), slices.Delete(right, i, i+1)
			} else {
				left = append(left, x)
			}
		}
		if len(left) > 0 && len(right) > 0 {
			all = append(all, binary(chain("AND", left), "OR", chain("AND", right)))
		}
	}
	return all
}

func sameCondition(x, y expr.Node) bool {
	b, _ := y.(expr.Binary)
	return same(x, y) || b.Op == "=" && same(x, binary(b.R, "=", b.L))
}

// comparesExactly reports whether a comparison converts no two values to the same one.
func comparesExactly(x, y datum.Type) bool {
	exact := func(t datum.Type) bool { return isNumber(t) && t.Kind != datum.Real && t.Kind != datum.Double }
	return x.Equal(y) && x.Kind != datum.List || exact(x) && exact(y)
}

func isNumber(t datum.Type) bool {
	return t.Kind.IsInteger() || t.Kind == datum.Real || t.Kind == datum.Double || t.Kind == datum.Decimal && t.Precision <= 19
}

func isInstant(t datum.Type) bool {
	return t.Kind == datum.Date || t.Kind == datum.Timestamp || t.Kind == datum.TimestampTZ
}
