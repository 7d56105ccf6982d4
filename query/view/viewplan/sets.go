package viewplan

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/plan"
)

// setOperand is an input of a union, with its value for each column.
type setOperand struct {
	rows   *relation
	values []expr.Node
}

func (tr *translator) operandOf(r *relation, columns []plan.Column) setOperand {
	o := setOperand{rows: r}
	for _, c := range columns {
		o.values = append(o.values, ref(tr.symbolOf(r, c)))
	}
	return o
}

// unite returns UNION ALL, and defines its columns.
func (tr *translator) unite(columns []plan.Column, a, b setOperand) *relation {
	r := &relation{Node: flowplan.Node{Op: flowplan.Union}, inputs: []*relation{a.rows, b.rows}}
	for i, c := range columns {
		r.addToUnion(tr.define(c), a.values[i], b.values[i])
	}
	return r
}

func (r *relation) addToUnion(symbol string, a, b expr.Node) {
	r.symbols, r.inputs = append(r.symbols, symbol), []*relation{assign(r.inputs[0], symbol, a), assign(r.inputs[1], symbol, b)}
}

// setOperation translates UNION, INTERSECT or EXCEPT. Without all, it may omit duplicates.
func (tr *translator) setOperation(n *plan.Node, op *plan.SetOperation, all bool) *relation {
	r := tr.unite(op.Columns, tr.operandOf(tr.build(n.Inputs[0]), op.Operands[0]), tr.operandOf(tr.build(n.Inputs[1]), op.Operands[1]))
	if op.Kind == plan.Union {
		return r
	}
	flag := datum.Type{Kind: datum.Bool}
	isLeft, isRight, null := tr.symbols.add(flag), tr.symbols.add(flag), expr.Cast{X: expr.Literal{}, Type: flag}
	r.addToUnion(isLeft, boolean(true), null)
	r.addToUnion(isRight, null, boolean(true))
	r = tr.group(r, &plan.Group{Keys: op.Columns})
	left := ref(tr.symbols.addAggregate(r, flowplan.Aggregate{Func: "count", Arg: isLeft}))
	right := ref(tr.symbols.addAggregate(r, flowplan.Aggregate{Func: "count", Arg: isRight}))
	copies := binary(left, "-", right)
	if op.Kind == plan.Intersect {
		copies = call("least", left, right)
	}
	if all {
		return tr.symbols.repeated(r, copies)
	}
	return tr.rewriter.filter(r, binary(copies, ">", integer(0)))
}
