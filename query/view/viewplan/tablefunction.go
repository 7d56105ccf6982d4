package viewplan

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/plan"
)

// listed translates VALUES, or the input of a SELECT without FROM.
func (tr *translator) listed(op *plan.Values) *relation {
	r, number := tr.sources.unit(), integer(1)
	if len(op.Rows) > dataflow.MaxLimit {
		refuse("VALUES has more than %d rows", dataflow.MaxLimit)
	} else if len(op.Rows) > 1 {
		r = tr.symbols.repeated(r, integer(len(op.Rows)))
		number = ref(r.Name)
	}
	for place, c := range op.Columns {
		choice := expr.Case{Operand: number, Whens: make([]expr.When, len(op.Rows))}
		for i, row := range op.Rows {
			choice.Whens[i].Cond = integer(i + 1)
			r, choice.Whens[i].Then = tr.resolve(r, row[place].Node)
		}
		r = assign(r, tr.define(c), tr.symbols.cast(choice, tr.query.Fields[c].Type))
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

// seriesOf returns the call of generate_series that a list is, apart from a cast, or nil.
func (tr *translator) seriesOf(list expr.Node) (_ *plan.Lazy, element datum.Type) {
	if cast, ok := list.(expr.Cast); ok && !cast.Try {
		list = cast.X
	}
	if c, ok := plan.ColumnOf(list); ok && tr.query.Lazy[c] != nil && tr.query.Lazy[c].Kind == plan.Series {
		return tr.query.Lazy[c], *tr.query.Fields[c].Type.Elem
	}
	return nil, element
}

// unnested translates unnest and generate_series.
func (tr *translator) unnested(op *plan.Unnest) *relation {
	if len(op.Lists) > 1 {
		return tr.zipped(op)
	}
	r, c, list := tr.sources.unit(), op.Columns[0], op.Lists[0].Node
	if series, element := tr.seriesOf(list); series != nil {
		in, args := tr.resolveAll(r, series.Fields)
		for i, arg := range args {
			in, args[i] = tr.rewriter.withoutClock(in, arg)
		}
		r = tr.symbols.series(in, element, args)
	} else {
		r, list = tr.rewriter.withoutClock(tr.resolve(r, list))
		r = tr.symbols.unnest(r, tr.query.Fields[c].Type, list)
	}
	r, tr.columns[c] = tr.symbols.extend(r, tr.symbols.cast(ref(r.Name), tr.query.Fields[c].Type))
	return r
}

// zipped translates several lists side by side, of which WITH ORDINALITY is a case.
func (tr *translator) zipped(op *plan.Unnest) *relation {
	r, lengths := tr.sources.unit(), make([]expr.Node, len(op.Lists))
	args := make([][]expr.Node, len(op.Lists)) // a list, or the ends of a series
	for i, list := range op.Lists {
		if series, element := tr.seriesOf(list.Node); element.Kind.IsInteger() && len(series.Fields) == 2 {
			r, args[i] = tr.resolveAll(r, series.Fields)
			lengths[i] = binary(binary(args[i][1], "-", args[i][0]), "+", integer(1))
			continue
		}
		var symbol string
		r, symbol = tr.symbols.extend(tr.resolve(r, list.Node))
		args[i], lengths[i] = []expr.Node{ref(symbol)}, call("len", ref(symbol))
	}
	r = tr.symbols.repeated(r, call("greatest", lengths...))
	tr.symbols.checkExpansion(r, integer(1), tr.symbols.cast(call("greatest", lengths...), bigint))
	number := ref(r.Name)
	for i, c := range op.Columns {
		element := call("list_extract", args[i][0], number)
		if len(args[i]) > 1 {
			element = onlyIf(binary(number, "<=", lengths[i]), binary(args[i][0], "+", binary(number, "-", integer(1))))
		}
		r = assign(r, tr.define(c), tr.symbols.cast(element, tr.query.Fields[c].Type))
	}
	return r
}
