package bind

import (
	"cmp"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// window is a call of a window function whose operator is not yet added. Its expressions are bound.
type window struct {
	op                      *plan.Window
	term                    *parse.Term
	args, partition, sorted []expr.Node
	start, end              []expr.Node // see plan.Window
	filter                  expr.Node
}

var windowFunctions = map[string]struct {
	function    plan.WindowFunction
	least, most int // arguments
}{
	"row_number": {plan.RowNumber, 0, 0}, "rank": {plan.Rank, 0, 0}, "dense_rank": {plan.DenseRank, 0, 0},
	"lag": {plan.Lag, 1, 3}, "lead": {plan.Lead, 1, 3}, "first_value": {plan.FirstValue, 1, 1}, "last_value": {plan.LastValue, 1, 1},
	"percent_rank": {plan.Composite, 0, 0}, "cume_dist": {plan.Composite, 0, 0}, "ntile": {plan.Composite, 1, 1}, "nth_value": {plan.Composite, 2, 2},
}

// window returns the column of a window function. addWindows computes it after the aggregates.
func (b *block) window(t *parse.Term) expr.Node {
	defer b.enter(min(b.clause, inOrder))()
	f, call := windowFunctions[t.Name], &plan.Aggregate{Name: t.Name, Distinct: t.Distinct}
	w := window{
		op: &plan.Window{Function: f.function, Call: call, SkipsNulls: t.SkipsNulls}, term: t,
		args: b.bindAll(t.Args), partition: b.bindAll(t.Over.Partition), sorted: b.bindAll(sortKeys(t.Over.Order)), filter: b.bind(t.Filter),
	}
	b.frame(&w)
	for i, n := range w.args {
		w.args[i] = b.argument(t.Name, i, n, w.filter).Node
	}
	args, result := b.scalars(w.args), bigint
	switch n := len(args); {
	case len(t.Order) > 0:
		refuseCall("it uses %s with ORDER BY", t.Name)
	case f.function == plan.Framed && builtin.FunctionKindOf(t.Name) == funckind.Aggregate:
		result = b.resolveAggregate(call, args)
	case f.function == plan.Framed, f.function == plan.Composite && !b.Stored, n < f.least, n > f.most, t.Distinct, t.Filter != nil,
		n > 0 && IsUntyped(args[0].Type()), n > 1 && !args[1].Type().Kind.IsInteger():
		refuse("it uses the window function %s", t.Name)
	case f.function == plan.Composite && n == 0:
		result = datum.Type{Kind: datum.Double}
	case n == 3:
		w.args[2] = converted(w.args[2], args[2].Type(), args[0].Type().Plain())
		fallthrough
	case n > 0 && t.Name != "ntile":
		result = args[0].Type()
	}
	call.Result, b.windows, b.Plain = b.newColumn(result), append(b.windows, w), false
	return plan.Ref(call.Result)
}

func (b *block) addWindows() {
	for _, w := range b.windows {
		w.op.Call.Args, w.op.Partition = b.computeAll(w.args), b.computeAll(w.partition)
		for _, c := range w.op.Partition {
			b.checkOrdered(b.Fields[c].Type)
		}
		w.op.Order = b.order(w.term.Over.Order, b.computeAll(w.sorted))
		w.op.Start, w.op.End = b.computeAll(w.start), b.computeAll(w.end)
		if w.filter != nil {
			w.op.Call.Filter = b.predicate(b.substitute(w.filter))
		}
	}
	for _, w := range b.windows { // afterwards, because one cannot read another
		b.rel.add(w.op)
	}
}

// frame sets the frame of w.
func (b *block) frame(w *window) {
	f := w.term.Over.Frame
	if !b.Stored || f == nil || f.Unit != "RANGE" || f.Ends[0].Distance == nil && f.Ends[1].Distance == nil {
		w.op.Frame = frameOf(f)
		return
	}
	first, last := f.Ends[0], f.Ends[1]
	if last.Direction != 0 && last.Distance == nil || f.Exclude != "" || len(w.sorted) != 1 || b.scalar(w.sorted[0]).Type().Kind == datum.Time {
		refuse("RANGE with a distance must have a bounded end, and sort by a number, a date or a timestamp")
	}
	w.op.Frame = plan.Frame{Peers: true}
	if first.Direction == 0 {
		w.start = w.sorted
	} else if first.Distance != nil {
		w.start = b.rangeEnd(w, first)
	}
	if last.Direction != 0 {
		w.end = b.rangeEnd(w, last)
	}
}

// rangeEnd returns the sort value at a distance from the current row.
func (b *block) rangeEnd(w *window, end parse.FrameEnd) []expr.Node {
	value := expr.Binary{Op: "-", L: w.sorted[0], R: b.bind(end.Distance)}
	local := localEnd(value.L, value.R)
	if local != nil {
		value.R = local.Args[2]
	}
	if !b.isConstant(b.scalar(value.R)) {
		refuse("the distance of RANGE is not a constant")
	}
	if w.term.Over.Frame.Ends[1].Direction != 0 && (w.op.Function != plan.Framed || hasMonths(value.R)) { // with months, the ends can move back
		refuse("RANGE with a distance at its end needs an aggregate, and distances without months")
	}
	if local != nil {
		return []expr.Node{*local}
	}
	if w.term.Over.Order[0].Desc == (end.Direction < 0) {
		value.Op = "+"
	}
	return []expr.Node{value}
}

// localEnd returns the end of a frame from which PostgreSQL's dialect has computed a distance, or nil.
func localEnd(sorted, distance expr.Node) *expr.Call {
	choice, _ := distance.(expr.Case)
	if len(choice.Whens) != 1 || !isSame(choice.Whens[0].Cond, callOf("isfinite", sorted)) {
		return nil
	}
	elapsed, _ := choice.Whens[0].Then.(expr.Call)
	for _, n := range elapsed.Args {
		if end, _ := n.(expr.Call); end.Name == "pg_add_interval_in_zone" && len(end.Args) == 3 && isSame(end.Args[1], sorted) {
			return &end
		}
	}
	return nil
}

func hasMonths(distance expr.Node) bool {
	v, err := expr.Constant(castTo(datum.Interval, distance))
	if err != nil || v.IsNull() {
		return false
	}
	months, _, _ := v.IntervalParts()
	return months != 0
}

func frameOf(f *parse.Frame) plan.Frame {
	f = cmp.Or(f, &parse.Frame{Unit: "RANGE", Ends: [2]parse.FrameEnd{{Direction: -1}}})
	var ends [2]int
	for i, end := range f.Ends {
		distance := int64(plan.Unbounded)
		if end.Distance != nil {
			v, err := expr.Constant(end.Distance)
			if err != nil || f.Unit != "ROWS" || !v.Kind().IsInteger() || v.Int() < 0 {
				refuse("a window frame does not have a constant number of rows")
			}
			distance = min(distance, v.Int())
		}
		ends[i] = end.Direction * int(distance)
	}
	if f.Exclude != "" {
		refuse("a window frame has EXCLUDE")
	}
	return plan.Frame{First: ends[0], Last: ends[1], Peers: f.Unit != "ROWS"}
}
