package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/typing"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// withThreshold rewrites a filter such as n > (SELECT avg(n) ...) to an AsOf, which keeps the rows in the
// order of n. A join would read all of them for each new average. It returns other filters unchanged.
func (l lowerer) withThreshold(filter *relation, need []string) *relation {
	join, condition := filter.inputs[0], chain("AND", filter.conditions)
	for ; join.Op == flowplan.Project; join = join.inputs[0] {
		condition = expr.Replace(condition, func(n expr.Node) expr.Node {
			if same(n, ref(join.Name)) {
				return join.value
			}
			return nil
		})
		if len(expr.Encode(condition)) > maxThresholdBytes {
			return filter
		}
	}
	if !l.joinsAggregate(join) || !subset(need, join.inputs[0].symbols) {
		return filter
	}
	b, ok := l.threshold(condition, join.inputs[0], join.inputs[1])
	if !ok {
		return filter
	}
	equalities, _ := l.keys.equalities(join)
	r := &relation{Node: flowplan.Node{Op: flowplan.AsOf, Strict: len(b.Op) == 1}}
	var keys [2][]string
	var order [2][]flowplan.Order
	for side, in := range join.inputs {
		in, keys[side] = l.withJoinKeys(in, side, equalities)
		in, column := l.symbols.extend(in, []expr.Node{b.L, b.R}[side])
		r.inputs, order[side] = append(r.inputs, in), []flowplan.Order{{Column: column, Desc: b.Op[0] == '<'}}
	}
	r.Keys, r.RightKeys, r.Order, r.RightOrder = keys[0], keys[1], order[0], order[1]
	r.inputs[1], r.Only = l.symbols.extend(r.inputs[1], boolean(true))
	r.symbols = union(r.inputs[0].symbols, r.Only)
	filter = filter.over(r)
	filter.conditions = []expr.Node{expr.Unary{Op: "IS NOT NULL", X: ref(r.Only)}}
	return filter
}

// asThreshold is withThreshold for an inner join that has the inequality as a condition. It returns nil
// for other joins.
func (l lowerer) asThreshold(r *relation, need []string) *relation {
	_, others := l.keys.equalities(r)
	if r.Op != flowplan.InnerJoin || len(others) != 1 {
		return nil
	}
	for side, in := range r.inputs {
		outer := *r
		outer.Op, outer.inputs = flowplan.LeftJoin, []*relation{in, r.inputs[1-side]}
		outer.conditions = slices.DeleteFunc(slices.Clone(r.conditions), func(n expr.Node) bool { return same(n, others[0]) })
		filter := above(&outer, flowplan.Node{Op: flowplan.Filter})
		filter.conditions = others
		if ordered := l.withThreshold(filter, need); ordered != filter {
			return ordered
		}
	}
	return nil
}

// maxThresholdBytes bounds the copies that withThreshold makes of computed columns.
const maxThresholdBytes = 1 << 14

// joinsAggregate reports whether r is a left join with at most one group, which an AsOf can replace.
func (l lowerer) joinsAggregate(r *relation) bool {
	if r.Op != flowplan.LeftJoin || l.keys.queue || l.symbols.version == flowplan.FirstVersion || r.readsEvents() {
		return false
	}
	key, others := l.keys.equalities(r)
	nullSafe := slices.ContainsFunc(key, func(e equality) bool { return e.op == notDistinct })
	return others == nil && !nullSafe && l.keys.identity(r) == 1 && r.inputs[1].contains(flowplan.Group)
}

// threshold recognizes an inequality between a number or time of left and one of right, which is NULL
// without a right row. It returns the operands in that order, and with the same type.
func (l lowerer) threshold(n expr.Node, left, right *relation) (expr.Binary, bool) {
	b, _ := n.(expr.Binary)
	if !left.provides(b.L) {
		b = expr.Binary{Op: mirrored[b.Op], L: b.R, R: b.L}
	}
	if mirrored[b.Op] == "" || b.Op == "=" || !left.provides(b.L) || !left.contributes(b.L) || !right.provides(b.R) {
		return b, false
	}
	x, y := l.symbols.typeOf(b.L).Plain(), l.symbols.typeOf(b.R).Plain()
	t, ok := typing.ForComparison(typing.Static{Type: x}, typing.Static{Type: y}, false)
	unmatched, err := l.symbols.compile(b.R).Eval(make(datum.Values, len(l.symbols.fields)))
	if !ok || !t.Valid() || !t.Kind.IsNumeric() && !isInstant(t) || err != nil || !unmatched.IsNull() {
		return b, false
	}
	return expr.Binary{Op: b.Op, L: l.symbols.cast(b.L, t), R: l.symbols.cast(b.R, t)}, true
}
