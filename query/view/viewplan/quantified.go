package viewplan

import (
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/plan"
)

// quantified joins r with the subquery of IN or ANY. The value is NULL if no comparison is true, but
// one is NULL.
func (tr *translator) quantified(r *relation, operands []expr.Node, l *plan.Lazy) (*relation, expr.Node) {
	var found, unknown expr.Node
	if l.Comparison == "=" {
		r, found = tr.contained(r, operands, l)
	} else {
		r, found = tr.exceeded(r, operands[0], l)
	}
	if len(operands) == 1 {
		r, unknown = tr.comparesNull(r, operands[0], l)
	} else {
		r, unknown = tr.comparesNullFields(r, operands, l)
	}
	return r, expr.Case{Whens: []expr.When{{Cond: found, Then: boolean(true)}, {Cond: unknown, Then: expr.Literal{}}}, Else: boolean(false)}
}

// compared builds the subquery of l, and returns its columns and their equalities with the operands.
func (tr *translator) compared(operands []expr.Node, l *plan.Lazy) (rows *relation, columns, equal []expr.Node) {
	rows = tr.build(l.Rows)
	for i, c := range append([]plan.Column{l.Value}, l.Further...) {
		columns = append(columns, ref(tr.columns[c]))
		equal = append(equal, binary(operands[i], "=", columns[i]))
	}
	return rows, columns, equal
}

// contained tests whether a row of the subquery equals the operands.
func (tr *translator) contained(r *relation, operands []expr.Node, l *plan.Lazy) (*relation, expr.Node) {
	rows, _, equal := tr.compared(operands, l)
	return tr.rewriter.exists(r, rows, equal...)
}

// exceeded tests whether an inequality holds for a value of the subquery. Its extremes decide that.
func (tr *translator) exceeded(r *relation, x expr.Node, l *plan.Lazy) (*relation, expr.Node) {
	rows := tr.build(l.Rows)
	g := distinctOf(rows)
	var tests []expr.Node
	for _, direction := range l.Comparison { // <> has both
		if direction != '=' {
			tests = append(tests, binary(x, l.Comparison, tr.extreme(g, tr.columns[l.Value], direction == '<')))
		}
	}
	return tr.rewriter.apply(flowplan.LeftJoin, r, g), chain("OR", tests)
}

// extreme adds min or max to a Group.
func (tr *translator) extreme(g *relation, symbol string, greatest bool) expr.Node {
	return ref(tr.symbols.addAggregate(g, flowplan.Aggregate{Func: "first", Arg: symbol, Order: []flowplan.Order{{Column: symbol, Desc: greatest}}}))
}

// comparesNull tests whether x or a value of the subquery is NULL, provided that there is a value.
// Unlike a count, the joined row rarely changes.
func (tr *translator) comparesNull(r *relation, x expr.Node, l *plan.Lazy) (*relation, expr.Node) {
	rows := tr.build(l.Rows)
	rows, null := tr.symbols.extend(rows, isNull(ref(tr.columns[l.Value])))
	g := distinctOf(distinctOf(rows, null))
	hasNull := tr.extreme(g, null, true)
	return tr.rewriter.apply(flowplan.LeftJoin, r, g), binary(hasNull, "OR", binary(expr.Unary{Op: "NOT", X: hasNull}, "AND", isNull(x)))
}

// comparesNullFields tests whether the comparison of the operands with a row of the subquery is NULL.
// Only rows that contain NULL are compared with all rows of the other side.
func (tr *translator) comparesNullFields(r *relation, operands []expr.Node, l *plan.Lazy) (*relation, expr.Node) {
	rows, columns, equal := tr.compared(operands, l)
	r, inner := tr.rewriter.exists(r, rows, isNull(columns...), isNull(chain("AND", equal)))
	rows, _, equal = tr.compared(operands, l)
	rows, always := tr.symbols.extend(rows, boolean(true))
	r, outer := tr.rewriter.exists(r, rows, binary(isNull(operands...), "=", ref(always)), isNull(chain("AND", equal)))
	return r, binary(inner, "OR", outer)
}
