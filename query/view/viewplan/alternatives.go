package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// withAlternatives gives a key to a join that has none, but a condition such as u.id IN (m.sender,
// m.receiver) or u.id = ANY (g.members). It repeats the rows of one input for each distinct alternative.
func (l lowerer) withAlternatives(r *relation) *relation {
	if key, _ := l.keys.equalities(r); key != nil || l.keys.identity(r) != 0 || l.keys.queue || l.symbols.version == flowplan.FirstVersion {
		return r
	}
	for i, n := range r.conditions {
		for side, in := range r.inputs {
			if side == 0 && r.Op != flowplan.InnerJoin { // each copy without a match would be a result
				continue
			}
			if value, list := l.alternatives(n, r.inputs[1-side], in); list != nil {
				keyed := *r
				keyed.inputs, keyed.conditions = slices.Clone(r.inputs), slices.Clone(r.conditions)
				in = l.symbols.expand(in, *l.symbols.typeOf(list).Elem, 0, list)
				in.Distinct = true
				keyed.inputs[side], keyed.conditions[i] = in, binary(value, "=", ref(in.Name))
				return &keyed
			}
		}
	}
	return r
}

// alternatives returns no list unless n tests whether a value of one relation is in a list of the other.
func (l lowerer) alternatives(n expr.Node, single, several *relation) (value, list expr.Node) {
	tests := disjuncts(n)
	if in, ok := n.(expr.In); ok && !in.Not {
		tests = nil
		for _, item := range in.List {
			tests = append(tests, binary(in.X, "=", item))
		}
	} else if b, _ := n.(expr.Binary); b.Op == "= ANY" && several.provides(b.R) && l.symbols.typeOf(b.R).Kind == datum.List {
		tests, list = []expr.Node{binary(b.L, "=", call("list_extract", b.R, integer(1)))}, b.R
	}
	var items []expr.Node
	for _, test := range tests {
		e, _ := l.keys.equalityOf(test, single, several)
		if !e.exact || e.op != "=" || value != nil && !same(value, e.sides[0]) || !isIdentifier(l.symbols.typeOf(e.sides[1])) {
			return nil, nil
		}
		value, items = e.sides[0], append(items, e.sides[1])
	}
	if list == nil {
		list = expr.Array{Elems: items}
	}
	return value, list
}

func isIdentifier(t datum.Type) bool {
	return t.Kind.IsInteger() || t.Kind == datum.UUID || t.Kind == datum.Text && t.Enum == nil
}
