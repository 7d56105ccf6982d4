package dataflow

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// unknownValue stands for a value that depends on what an earlier plan has not stored. NULL would not do,
// because aggregates ignore it and coalesce replaces it. No real interval has this form. Only the
// expressions and functions in Ancestor.Added can read it.
var unknownValue = datum.StringOf(datum.Interval, "?")

func isUnknown(v datum.Value) bool {
	return v.Kind() == datum.Interval && v.Str() == unknownValue.Str()
}

// anyUnknown reports whether a value at one of the places is unknown. It skips the place -1.
func anyUnknown(values []datum.Value, places ...int) bool {
	return slices.ContainsFunc(places, func(i int) bool { return i >= 0 && isUnknown(values[i]) })
}

func (o ordering) anyUnknown(values []datum.Value) bool {
	return slices.ContainsFunc(o, func(by sortColumn) bool { return isUnknown(values[by.place]) })
}

// padded returns the values at some positions, and unknownValue for -1.
func padded(values []datum.Value, places []int) []datum.Value {
	all := rearranged(values, places)
	for i, place := range places {
		if place < 0 {
			all[i] = unknownValue
		}
	}
	return all
}

// unknownAsNull returns a row as the table shows it.
func unknownAsNull(values []datum.Value) []datum.Value {
	if !slices.ContainsFunc(values, isUnknown) {
		return values
	}
	shown := make([]datum.Value, len(values))
	for i, v := range values {
		if !isUnknown(v) {
			shown[i] = v
		}
	}
	return shown
}

// gaps tells what an added aggregate or window function has missed.
type gaps struct {
	earlier int64 // 1 if it includes rows from before it was added
	rows    int64 // later rows whose arguments are unknown
}

func (g *gaps) exist() bool       { return *g != gaps{} }
func (g *gaps) numbers() []*int64 { return []*int64{&g.earlier, &g.rows} }

// isAdded reports whether op computes its field i for a column that an Extension has added.
func (op *operator) isAdded(i int) bool {
	return op.ancestor != nil && slices.Contains(op.ancestor.Added, i)
}

// reads returns the fields of its input on which column i of a projection depends.
func (op *operator) reads(i int) (places []int) {
	var n expr.Node = expr.Column{Name: op.Columns[i].Name}
	if raw := op.Columns[i].Expr; raw != nil {
		n, _ = expr.Decode(raw) // the compiler reports the error
	}
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			places = append(places, slices.IndexFunc(op.inputs[0].fields, func(f datum.Field) bool { return f.Name == c.Name }))
		}
		return n
	})
	return places
}

// evalAdded evaluates an added expression. It never rejects a row, because the earlier plan may have
// passed that on, and the retraction must follow it.
func (r *Run) evalAdded(p *expr.Program, values []datum.Value, reads []int) datum.Value {
	if !anyUnknown(values, reads...) {
		if v, err := r.eval(p, values); err == nil {
			return v
		}
	}
	return unknownValue
}

// misses reports whether a is added and cannot count a row. Like evalAdded, it must not reject it.
func (a *aggregator) misses(d *delta.Delta) bool {
	if !a.added {
		return false
	}
	if anyUnknown(d.Values, a.arg, a.when) || a.order.anyUnknown(d.Values) {
		return true
	}
	_, err := a.order.key(nil, &delta.Delta{Values: d.Values})
	return err != nil
}

// misses reports whether an argument of f is unknown in a row.
func (f *windowFunction) misses(values []datum.Value) bool {
	return f.added && anyUnknown(values, f.arg, f.other)
}

// unknownCarry returns the carry of f after rows that it has not seen.
func (f *windowFunction) unknownCarry() carry {
	if f.Func == flowplan.Lag || f.Func == flowplan.Preceding || f.Func == flowplan.Nearest {
		return carry{values: slices.Repeat([]datum.Value{unknownValue}, int(max(1, f.Rows)))}
	}
	return carry{gaps: gaps{earlier: 1}}
}
