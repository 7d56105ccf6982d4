package viewplan

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/plan"
)

// windowed translates the window functions of one SELECT, the last of which is n.
func (tr *translator) windowed(n *plan.Node) *relation {
	var ranks, others []*plan.Window
	var reads plan.Set // a function can read those of a subquery
	for op, ok := n.Op.(*plan.Window); ok && !reads.Has(op.Call.Result); op, ok = n.Op.(*plan.Window) {
		if op.Function == plan.RowNumber || op.Function == plan.Rank || op.Function == plan.DenseRank {
			ranks = slices.Insert(ranks, 0, op)
		} else {
			others = slices.Insert(others, 0, op)
		}
		n, reads = n.Inputs[0], reads.Union(plan.New(op).Free)
	}
	w := &windows{translator: tr, symbols: tr.symbols, input: tr.build(n)}
	all := append(others, ranks...) // only the last operator can be limited
	if op := all[0]; len(all) == 1 && op.Function == plan.RowNumber {
		top := w.over(op)
		top.Op, top.Name = flowplan.Top, tr.define(op.Call.Result)
		return above(w.input, top)
	}
	values := make([]expr.Node, len(all))
	for i, op := range all {
		tr.symbols.requireVersion2("the window function " + op.Call.Name)
		values[i] = w.function(op)
	}
	r := w.input
	for _, stage := range w.stages {
		r = above(r, stage)
		for _, c := range stage.Calls {
			r.symbols = union(r.symbols, c.Name)
		}
	}
	for i, op := range all {
		r, tr.columns[op.Call.Result] = tr.symbols.extend(r, values[i])
	}
	return r
}

// windows collects the Window operators of one SELECT. Functions with the same order share one.
type windows struct {
	translator *translator
	symbols    *symbolTable
	input      *relation
	stages     []flowplan.Node
}

func (w *windows) over(op *plan.Window) flowplan.Node {
	return flowplan.Node{Op: flowplan.Window, Keys: w.translator.symbolsOf(w.input, op.Partition...), Order: w.translator.order(w.input, op.Order)}
}

func reversed(over flowplan.Node) flowplan.Node {
	over.Reverse = !over.Reverse
	return over
}

// column adds a column to the input.
func (w *windows) column(n expr.Node) (symbol string) {
	w.input, symbol = w.symbols.extend(w.input, n)
	return symbol
}

// add places a call in the last stage that has its order and its arguments, and returns its symbol.
func (w *windows) add(over flowplan.Node, c flowplan.Call, t datum.Type) string {
	if c.Rows > dataflow.MaxLimit && !c.Moving {
		refuse("lag, lead, nth_value and the near end of a frame can be at most %d rows from the current one", dataflow.MaxLimit)
	}
	c.Name = w.symbols.add(t)
	for i, s := range slices.Backward(w.stages) {
		if s.Reverse == over.Reverse && slices.Equal(s.Keys, over.Keys) && slices.Equal(s.Order, over.Order) {
			w.stages[i].Calls = append(s.Calls, c)
			return c.Name
		}
		if slices.ContainsFunc(s.Calls, func(o flowplan.Call) bool { return o.Name == c.Arg || o.Name == c.Ahead }) {
			break
		}
	}
	over.Calls = []flowplan.Call{c}
	w.stages = append(w.stages, over)
	return c.Name
}

// function adds the calls that compute a window function, and returns its result.
func (w *windows) function(op *plan.Window) expr.Node {
	c, t := flowplan.Call{Func: op.Call.Name}, w.translator.resultType(op.Call)
	w.input, c.Arg = w.translator.argument(w.input, op.Call)
	switch op.Function {
	case plan.RowNumber, plan.Rank, plan.DenseRank:
		return ref(w.add(w.over(op), c, t))
	case plan.Lag, plan.Lead:
		return ref(w.shifted(op, c.Arg, t))
	case plan.Composite:
		return w.symbols.cast(w.composite(op, c.Arg, t), t)
	case plan.Framed:
		c = w.framedAggregate(op.Call, c.Arg)
		if len(op.End) > 0 {
			return ref(w.probed(op, c, t))
		}
	case plan.FirstValue, plan.LastValue:
		c.SkipsNulls = op.SkipsNulls
	}
	return ref(w.framed(op, c, t))
}

func (w *windows) shifted(op *plan.Window, arg string, t datum.Type) string {
	over, c, args := w.over(op), flowplan.Call{Func: flowplan.Lag, Arg: arg, Rows: 1}, op.Call.Args
	if len(args) > 1 {
		c.Rows = max(-plan.Unbounded, w.translator.constantArgument(w.input, op.Call, 1).Int())
	}
	if len(args) > 2 {
		c.Other = w.translator.symbolOf(w.input, args[2])
	}
	if c.Rows == 0 {
		return arg
	}
	over.Reverse, c.Rows = (op.Function == plan.Lead) == (c.Rows > 0), max(c.Rows, -c.Rows)
	return w.add(over, c, t)
}

func (w *windows) framedAggregate(of *plan.Aggregate, arg string) flowplan.Call {
	c := flowplan.Call{Func: tallyOf(of), Arg: arg, Wide: w.translator.isWide(of)}
	switch {
	case of.Function == plan.Min:
		c.Func, c.Other = flowplan.Min, w.translator.symbolOf(w.input, of.Args[len(of.Args)-1])
	case of.Function == plan.Max:
		c.Func, c.Other = flowplan.Max, w.translator.symbolOf(w.input, of.Args[len(of.Args)-1])
	case of.Distinct:
		refuse("it uses DISTINCT in a window function")
	case of.Function == plan.First && of.KeepsNulls && of.Filter == nil:
		c.Func = flowplan.FirstValue
	case c.Func == "":
		refuseCall("it uses %s as a window function", of.Name)
	}
	return c
}

// opposites maps the functions that depend on the direction to those for the reverse one.
var opposites = map[string]string{flowplan.FirstValue: flowplan.LastValue, flowplan.LastValue: flowplan.FirstValue}

// frameOf returns an equivalent of a function whose frame starts at or before the current row.
func (w *windows) frameOf(op *plan.Window, c flowplan.Call) (flowplan.Node, plan.Frame, flowplan.Call) {
	over, f := w.over(op), op.Frame
	if f.First > f.Last {
		refuse("a window frame is always empty")
	}
	if c.Func == flowplan.LastValue && f.Last == plan.Unbounded || f.First >= 0 && f.Last > 0 || f.First > -plan.Unbounded && f.Last == plan.Unbounded {
		over, f.First, f.Last, c.Func = reversed(over), -f.Last, -f.First, cmp.Or(opposites[c.Func], c.Func)
	}
	var sorted []string
	for _, by := range over.Order {
		sorted = append(sorted, by.Column)
	}
	switch {
	case len(op.Start) > 0:
		value, start := ref(sorted[0]), ref(w.translator.symbolOf(w.input, op.Start[0]))
		t := w.symbols.commonType(value, start)
		over.Order[0].Column, c.Start = w.column(w.symbols.cast(value, t)), []string{w.column(w.symbols.cast(start, t))}
	case f.Peers && sorted == nil:
		f.First = -plan.Unbounded
	case f.Peers && f.First == 0:
		c.Start = sorted
	}
	f.Peers = f.Peers && !w.translator.keys.isUnique(w.input, union(sorted, over.Keys...))
	if c.Func == flowplan.FirstValue && !c.SkipsNulls { // later rows make no difference
		f.Last, f.Peers = min(f.Last, 0), false
	}
	if f.First > -plan.Unbounded {
		c.Moving, c.Rows = true, int64(min(f.Last, 0)-f.First)
	}
	return over, f, c
}

// framed computes a frame up to the current row, and then moves its end.
func (w *windows) framed(op *plan.Window, c flowplan.Call, t datum.Type) string {
	over, f, c := w.frameOf(op, c)
	switch {
	case f.Last == plan.Unbounded:
		return w.add(reversed(over), flowplan.Call{Func: flowplan.FirstValue, Arg: w.add(over, c, t)}, t)
	case f.Peers:
		return w.add(reversed(over), flowplan.Call{Func: flowplan.FirstPeer, Arg: w.add(over, c, t)}, t)
	case f.Last < 0:
		c = flowplan.Call{Func: flowplan.Lag, Arg: w.add(over, c, t), Rows: int64(-f.Last)}
		if op.Call.Name == "count" {
			c.Other = w.column(expr.Cast{X: integer(0), Type: t})
		}
	case f.Last > 0:
		if c.Arg == "" {
			c.Arg = w.column(boolean(true))
		} else if c.Other != "" && c.Other != c.Arg {
			refuse("it uses %s with a frame on both sides of the current row", op.Call.Name)
		}
		ahead := flowplan.Call{Func: flowplan.Preceding, Arg: c.Arg, Rows: int64(f.Last)}
		c.Ahead = w.add(reversed(over), ahead, datum.ListType(w.symbols.typeOf(ref(c.Arg))))
	}
	return w.add(over, c, t)
}
