package viewplan

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/plan"
)

// maxUnits bounds the copies of subqueries that read no table, as maxSources does for the others.
const maxUnits = 256

// unit returns one row without columns.
func (p *planner) unit() *relation {
	p.units++
	if p.units > maxUnits {
		refuse("it is too large")
	}
	return &relation{Node: dataflow.Node{Op: dataflow.Unit}}
}

// listed translates VALUES, or the input of a SELECT without FROM.
func (p *planner) listed(op *plan.Values) *relation {
	r, number := p.unit(), integer(1)
	if len(op.Rows) > dataflow.MaxLimit {
		refuse("VALUES has more than %d rows", dataflow.MaxLimit)
	} else if len(op.Rows) > 1 {
		r = p.repeated(r, integer(len(op.Rows)))
		number = ref(r.Name)
	}
	for place, c := range op.Columns {
		choice := expr.Case{Operand: number, Whens: make([]expr.When, len(op.Rows))}
		for i, row := range op.Rows {
			choice.Whens[i].Cond = integer(i + 1)
			r, choice.Whens[i].Then = p.resolve(r, row[place].Node)
		}
		r = assign(r, p.define(c), p.cast(choice, p.Fields[c].Type))
	}
	return r
}

func isTableFunction(n *plan.Node) bool {
	if _, ok := n.Op.(*plan.Project); ok {
		return isTableFunction(n.Inputs[0])
	}
	_, ok := n.Op.(*plan.Unnest)
	return ok
}

// expand joins each row of r with the elements of a list, or of a series if step is not 0.
func (p *planner) expand(r *relation, element datum.Type, step int64, args ...expr.Node) *relation {
	n := dataflow.Node{Op: dataflow.Expand, Step: step, Keys: make([]string, len(args))}
	for i, arg := range args {
		if step != 0 {
			arg = p.cast(arg, element)
		}
		r, n.Keys[i] = p.extend(r, arg)
	}
	n.Name = p.symbol(element)
	return above(r, n)
}

// repeated numbers count copies of each row, from 1.
func (p *planner) repeated(r *relation, count expr.Node) *relation {
	return p.expand(r, datum.Type{Kind: datum.BigInt}, 1, integer(1), count)
}

// seriesOf returns the call of generate_series that a list is, apart from a cast, or nil.
func (p *planner) seriesOf(list expr.Node) (_ *plan.Lazy, element datum.Type) {
	if cast, ok := list.(expr.Cast); ok && !cast.Try {
		list = cast.X
	}
	if c, ok := plan.ColumnOf(list); ok && p.Lazy[c] != nil && p.Lazy[c].Kind == plan.Series {
		return p.Lazy[c], *p.Fields[c].Type.Elem
	}
	return nil, element
}

// unnested translates unnest and generate_series.
func (p *planner) unnested(op *plan.Unnest) *relation {
	if len(op.Lists) > 1 {
		return p.zipped(op)
	}
	r, c, list := p.unit(), op.Columns[0], op.Lists[0].Node
	if series, element := p.seriesOf(list); series != nil {
		in, args := p.resolveAll(r, series.Fields)
		step := int64(1)
		if len(args) > 2 {
			step = p.step(args[2], element)
		}
		r = p.expand(in, element, step, args[:2]...)
	} else {
		r, list = p.resolve(r, list)
		r = p.expand(r, p.Fields[c].Type, 0, list)
	}
	r, p.columns[c] = p.extend(r, p.cast(ref(r.Name), p.Fields[c].Type))
	return r
}

// zipped translates several lists side by side, of which WITH ORDINALITY is a case.
func (p *planner) zipped(op *plan.Unnest) *relation {
	r, lengths := p.unit(), make([]expr.Node, len(op.Lists))
	args := make([][]expr.Node, len(op.Lists)) // a list, or the ends of a series
	for i, list := range op.Lists {
		if series, element := p.seriesOf(list.Node); element.Kind.IsInteger() && len(series.Fields) == 2 {
			r, args[i] = p.resolveAll(r, series.Fields)
			lengths[i] = binary(binary(args[i][1], "-", args[i][0]), "+", integer(1))
			continue
		}
		var symbol string
		r, symbol = p.extend(p.resolve(r, list.Node))
		args[i], lengths[i] = []expr.Node{ref(symbol)}, call("len", ref(symbol))
	}
	r = p.repeated(r, call("greatest", lengths...))
	number := ref(r.Name)
	for i, c := range op.Columns {
		element := call("list_extract", args[i][0], number)
		if len(args[i]) > 1 {
			element = onlyIf(binary(number, "<=", lengths[i]), binary(args[i][0], "+", binary(number, "-", integer(1))))
		}
		r = assign(r, p.define(c), p.cast(element, p.Fields[c].Type))
	}
	return r
}

// step evaluates the last argument of generate_series.
func (p *planner) step(n expr.Node, element datum.Type) (step int64) {
	switch {
	case symbolsIn(n) != nil:
	case isInstant(element):
		step = fixedShift(expr.Binary{Op: "+", L: expr.Call{Name: "now"}, R: n})
	default:
		if v, err := expr.Constant(p.cast(n, element)); err == nil && !v.IsNull() {
			step = v.Int()
		}
	}
	if step <= 0 {
		refuse("the step of generate_series must be a positive constant")
	}
	return step
}
