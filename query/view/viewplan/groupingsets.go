package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/plan"
)

// perSet returns a numbered copy of each row for each grouping set, with NULL for the keys that the set lacks.
func (tr *translator) perSet(r *relation, op *plan.Group) *relation {
	r = tr.symbols.repeated(r, integer(len(op.Sets)))
	number := r.Name
	for _, c := range (plan.Set{}).With(op.Keys...).Columns() {
		if sets := setNumbers(op, func(s plan.Set) bool { return s.Has(c) }); len(sets) < len(op.Sets) {
			r, tr.columns[c] = tr.symbols.extend(r, onlyIf(expr.In{X: ref(number), List: sets}, ref(tr.symbolOf(r, c))))
		}
	}
	tr.columns[op.SetNumber] = number
	return r
}

func setNumbers(op *plan.Group, matches func(plan.Set) bool) (all []expr.Node) {
	for i, s := range op.Sets {
		if matches(s) {
			all = append(all, integer(i+1))
		}
	}
	return all
}

// keepTotals gives each empty grouping set of g a result even if there are no rows. It adds an input row
// of NULLs, which the aggregates ignore.
func (tr *translator) keepTotals(g *relation, op *plan.Group) {
	totals := setNumbers(op, func(s plan.Set) bool { return s.Within(nil) })
	if totals == nil {
		return
	}
	rows, counted := tr.symbols.extend(g.inputs[0], boolean(true))
	for i, a := range g.Aggregates {
		if a.Arg == "" {
			g.Aggregates[i].Arg = counted
		}
	}
	number := tr.columns[op.SetNumber]
	blank := tr.symbols.expand(tr.sources.unit(), bigint, 0, expr.Array{Elems: totals})
	blank = assign(blank, number, expr.Cast{X: ref(blank.Name), Type: bigint})
	for _, symbol := range without(rows.symbols, number) {
		blank = assign(blank, symbol, expr.Literal{})
	}
	g.inputs[0] = &relation{Node: flowplan.Node{Op: flowplan.Union}, inputs: []*relation{rows, blank}, symbols: slices.Clip(rows.symbols)}
}
