package dataflow

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// CopiesOf returns the positions of the result columns that copy a column of a source. Every result
// row to which a row of the source contributes values has that row's value in these columns.
func (p *Program) CopiesOf(source, column int) []int {
	op, places := p.sources[source], []int{column}
	if op == nil {
		return nil
	}
	for ; op.parent != nil; op = op.parent {
		var next []int
		for i := range op.parent.fields {
			if slices.Contains(places, op.copiedTo(i)) {
				next = append(next, i)
			}
		}
		places = next
	}
	return places
}

// copiedTo returns the column of op that column i of its parent copies, or -1.
func (op *operator) copiedTo(i int) int {
	named := func(name string) int {
		return slices.IndexFunc(op.fields, func(f datum.Field) bool { return f.Name == name })
	}
	switch parent := op.parent; parent.Op {
	case flowplan.Project:
		if parent.Columns[i].Expr == nil {
			return named(parent.Columns[i].Name)
		}
		n, _ := expr.Decode(parent.Columns[i].Expr) // Compile has decoded it before
		if c, ok := n.(expr.Column); ok {
			return named(c.Name)
		}
		return -1
	case flowplan.Group:
		if i >= len(parent.Keys) {
			return -1
		}
		return named(parent.Keys[i])
	case flowplan.Window:
		mixes := slices.ContainsFunc(parent.Calls, func(c flowplan.Call) bool { return c.Arg != "" })
		if mixes && !slices.Contains(parent.Keys, parent.fields[i].Name) {
			return -1
		}
	case flowplan.InnerJoin, flowplan.LeftJoin, flowplan.AsOf:
		if op.port == right && parent.Only != "" { // it is a constant
			return -1
		}
		if op.port == right {
			return max(-1, i-len(parent.fields)+len(op.fields))
		}
	case flowplan.MarkJoin:
		if op.port == right {
			return -1
		}
	case flowplan.Source, flowplan.Unit, flowplan.Filter, flowplan.Union, flowplan.Top, flowplan.Collect, flowplan.Expand, flowplan.Temporal, flowplan.Tick, flowplan.Admit, flowplan.Freeze:
	}
	if i >= len(op.fields) {
		return -1
	}
	return i
}
