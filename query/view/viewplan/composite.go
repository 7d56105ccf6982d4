package viewplan

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/plan"
)

// composite expresses a window function of type t by others.
func (w *windows) composite(op *plan.Window, arg string, t datum.Type) expr.Node {
	if op.Call.Name == "nth_value" {
		return w.nthValue(op, arg, t)
	}
	earlier := func(rank string) expr.Node {
		return binary(ref(w.add(w.over(op), flowplan.Call{Func: rank}, bigint)), "-", integer(1))
	}
	total := w.count(op, plan.Frame{First: -plan.Unbounded, Last: plan.Unbounded}, nil)
	switch op.Call.Name {
	case "percent_rank":
		return binary(earlier(flowplan.Rank), "/", call("greatest", binary(total, "-", integer(1)), integer(1)))
	case "cume_dist":
		return binary(w.count(op, plan.Frame{First: -plan.Unbounded, Peers: true}, nil), "/", total)
	}
	// The first buckets of ntile have one more row than the others.
	i, buckets := earlier(flowplan.RowNumber), integer(w.positive(op, 0))
	size, larger := binary(total, "//", buckets), binary(total, "%", buckets)
	amongLarger := binary(i, "//", binary(size, "+", integer(1)))
	amongOthers := binary(binary(i, "-", larger), "//", call("greatest", size, integer(1)))
	return binary(call("greatest", amongLarger, amongOthers), "+", integer(1))
}

// nthValue is the first value of lead, if the frame has enough rows.
func (w *windows) nthValue(op *plan.Window, arg string, t datum.Type) expr.Node {
	n := w.positive(op, 1)
	if n > 1 {
		arg = w.add(reversed(w.over(op)), flowplan.Call{Func: flowplan.Lag, Arg: arg, Rows: int64(n - 1)}, t)
	}
	value := ref(w.framed(op, flowplan.Call{Func: flowplan.FirstValue, Arg: arg}, t))
	if n == 1 || op.Frame.Last == plan.Unbounded {
		return value
	}
	return onlyIf(binary(w.count(op, op.Frame, op.Start), ">=", integer(n)), value)
}

// count returns the number of rows in a frame over the window of op.
func (w *windows) count(op *plan.Window, f plan.Frame, start []plan.Column) expr.Node {
	counted := &plan.Window{Call: &plan.Aggregate{Name: "count"}, Partition: op.Partition, Order: op.Order, Frame: f, Start: start}
	return ref(w.framed(counted, flowplan.Call{Func: "count"}, bigint))
}

// positive returns the argument i of a function.
func (w *windows) positive(op *plan.Window, i int) int {
	v := w.translator.constantArgument(w.input, op.Call, i)
	if !v.Kind().IsInteger() || v.Int() < 1 {
		refuse("%s needs a positive integer", op.Call.Name)
	}
	return int(v.Int())
}
