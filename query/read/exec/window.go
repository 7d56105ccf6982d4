package exec

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

// windower sorts its input, and computes a window function for one partition at a time.
type windower struct {
	*plan.Window
	in        operator
	order     ordering      // by the partition, and then within it
	columns   []plan.Column // those of the order, the arguments, and then the others
	aggregate *aggregateCall
}

func (p *planner) window(in *plan.Node, op *plan.Window, want need) estimate {
	want = want.on(plan.Set{}.With(op.Partition...))
	var order []plan.Order
	for _, c := range op.Partition {
		order = append(order, plan.Order{Column: c})
	}
	order = append(order, op.Order...)
	e := p.build(in, need{have: want.have, bounds: want.bounds, branches: want.branches})
	e.op = &windower{op, e.op, p.ordering(order), slices.Concat(plan.ColumnsOf(order), op.Call.Args, p.used(in)), p.aggregate(op.Call)}
	if op.Call.Filter != nil {
		p.evaluates(&e, op.Call.Filter)
	}
	return e
}

func (w *windower) describe() (string, []operator) { return "window " + w.Call.Name, []operator{w.in} }

func (w *windower) run(x *run, emit func() error) error {
	var rows [][]datum.Value
	if err := w.in.run(x, func() error {
		rows = append(rows, x.save(nil, w.columns))
		return x.reserve(len(w.columns) * valueBytes)
	}); err != nil {
		return err
	}
	slices.SortStableFunc(rows, w.order.compare)
	for len(rows) > 0 {
		n := w.order[:len(w.Partition)].leading(rows)
		if err := (&partition{windower: w, rows: rows[:n], from: -1}).emitAll(x, emit); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// leading returns the number of rows that sort equal to the first one.
func (o ordering) leading(rows [][]datum.Value) (n int) {
	for n < len(rows) && o.compare(rows[0], rows[n]) == 0 {
		n++
	}
	return n
}

// partition is the state of a windower.
type partition struct {
	*windower
	rows       [][]datum.Value
	peer, next int // the rows that sort equal to the current one
	peerGroups int // so far

	from, to int // the rows in state
	state    accumulator
	total    datum.Value // of state
}

func (p *partition) emitAll(x *run, emit func() error) error {
	for i, row := range p.rows {
		if i == p.next {
			p.peer, p.next, p.peerGroups = i, i+p.order.leading(p.rows[i:]), p.peerGroups+1
		}
		v, err := p.value(x, i)
		if err != nil {
			return err
		}
		x.restore(p.columns, row)
		x.frame[p.Call.Result] = v
		if err := emit(); err != nil {
			return err
		}
	}
	return nil
}

func (p *partition) value(x *run, i int) (v datum.Value, _ error) {
	from, to := p.frame(i)
	switch p.Function {
	case plan.Framed:
		return p.framed(x, from, to)
	case plan.RowNumber:
		return datum.IntOf(datum.BigInt, int64(i+1)), nil
	case plan.Rank:
		return datum.IntOf(datum.BigInt, int64(p.peer+1)), nil
	case plan.DenseRank:
		return datum.IntOf(datum.BigInt, int64(p.peerGroups)), nil
	case plan.Lag:
		return p.shifted(i, -1)
	case plan.Lead:
		return p.shifted(i, 1)
	case plan.LastValue:
		from = max(from, to-1)
	case plan.Composite:
		return v, errExpression
	case plan.FirstValue:
	}
	if from < to {
		v = p.arguments(from)[0]
	}
	return v, nil
}

func (p *partition) arguments(i int) []datum.Value {
	return p.rows[i][len(p.order):][:len(p.Call.Args)]
}

// frame returns the first row of a frame, and the one after its last.
func (p *partition) frame(i int) (from, to int) {
	from, to = i, i+1
	if p.Frame.Peers {
		from, to = p.peer, p.next
	}
	return max(0, from+p.Frame.First), min(len(p.rows), to+p.Frame.Last)
}

func (p *partition) shifted(i int, direction int64) (datum.Value, error) {
	args := [3]datum.Value{1: datum.IntOf(datum.Integer, 1)}
	copy(args[:], p.arguments(i))
	if args[1].IsNull() {
		return datum.Value{}, errExpression
	}
	if at := int64(i) + direction*args[1].Int(); at >= 0 && at < int64(len(p.rows)) {
		return p.arguments(int(at))[0], nil
	}
	return args[2], nil
}

// framed aggregates a frame. It continues with the previous one if that has the same start.
func (p *partition) framed(x *run, from, to int) (_ datum.Value, err error) {
	if from != p.from {
		p.from, p.to, p.state = from, from, accumulator{}
	} else if to == p.to {
		return p.total, nil
	}
	for ; p.to < to && err == nil; p.to++ {
		x.restore(p.columns, p.rows[p.to])
		err = cmp.Or(p.aggregate.add(x, &p.state), x.step(1))
	}
	if err == nil {
		p.total, err = p.aggregate.result(&p.state)
	}
	return p.total, cmp.Or(err, x.reserve(p.total.Size()))
}
