package viewplan

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/plan"
)

// probed computes an aggregate over a RANGE that ends at a distance from the current row. A Window sees
// only earlier rows, so each row gets a second copy, the probe, which sorts at the end of its frame. The
// first copies have the arguments, and only the probes remain.
func (w *windows) probed(op *plan.Window, c flowplan.Call, t datum.Type) string {
	over := w.over(op)
	by := over.Order[0]
	value, end := ref(by.Column), ref(w.translator.symbolOf(w.input, op.End[0]))
	var ties []flowplan.Order
	if isLocalShift(w.input.definitionOf(end)) {
		end, ties = w.farthest(over, end), over.Order
	}
	w.input = w.symbols.repeated(w.input, integer(2))
	number := w.input.Name
	isProbe, arg := binary(ref(number), "=", integer(2)), boolean(true)
	if c.Arg != "" {
		arg = ref(c.Arg)
	}
	c.Name, c.Arg = w.symbols.add(t), w.column(onlyIf(binary(ref(number), "=", integer(1)), arg))
	var place expr.Node = expr.Case{Whens: []expr.When{{Cond: isProbe, Then: end}}, Else: value}
	if len(op.Start) > 0 { // the frame of a first copy starts at NULL, so it removes no rows
		start := onlyIf(isProbe, ref(w.translator.symbolOf(w.input, op.Start[0])))
		common := w.symbols.commonType(place, start)
		c.Moving, c.Start = true, []string{w.column(w.symbols.cast(start, common))}
		place, by.NullsFirst = w.symbols.cast(place, common), true
	}
	by.Column = w.column(place)
	over.Order, over.Calls = append([]flowplan.Order{by, {Column: number}}, ties...), []flowplan.Call{c}
	r := above(w.input, over)
	r.symbols = union(r.symbols, c.Name)
	w.input = w.translator.rewriter.filter(r, isProbe)
	return c.Name
}

// isLocalShift reports whether r adds an interval to a local time, which can change the order of two rows.
func isLocalShift(r *relation) bool {
	c, _ := r.value.(expr.Call)
	return c.Name == "pg_add_interval_in_zone"
}

// farthest returns the farthest end of the frames up to the current row. As in PostgreSQL, an end never
// moves back.
func (w *windows) farthest(over flowplan.Node, end expr.Node) expr.Node {
	own := w.column(end)
	c := flowplan.Call{Name: w.symbols.add(w.symbols.typeOf(end)), Func: flowplan.Max, Arg: own, Other: own}
	if over.Order[0].Desc {
		c.Func = flowplan.Min
	}
	over.Calls = []flowplan.Call{c}
	w.input = above(w.input, over)
	w.input.symbols = union(w.input.symbols, c.Name)
	return onlyIf(expr.Unary{Op: "NOT", X: isNull(end)}, ref(c.Name))
}
