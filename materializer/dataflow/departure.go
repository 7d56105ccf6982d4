package dataflow

import (
	"math"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
)

// Departure is a Bound at which rows leave, for closed windows of which only the result row is left.
type Departure struct {
	Expr   []byte `json:"expr"` // the names of its columns are their positions in the result
	Offset int64  `json:"offset"`
}

// departures returns Inheritance.Departures, if rows only leave, and at times that the table shows.
func (s *succession) departures() (all []Departure, ok bool) {
	enters := func(op *operator) bool {
		return slices.ContainsFunc(op.Bounds, func(b flowplan.Bound) bool { return !b.Leaves || b.Clock != nil })
	}
	if slices.ContainsFunc(append(s.old.allOf(flowplan.Temporal), s.next.allOf(flowplan.Temporal)...), enters) {
		return nil, false
	}
	for _, op := range s.next.allOf(flowplan.Temporal) {
		for _, b := range op.Bounds {
			n, ok := s.fromRow(op, b.Column)
			if !ok {
				return nil, false
			}
			all = append(all, Departure{expr.Encode(n), b.Offset})
		}
	}
	return all, true
}

// fromRow expresses a field of an operator of the next plan by the columns of the old result.
func (s *succession) fromRow(op *operator, name string) (_ expr.Node, ok bool) {
	if i := slices.IndexFunc(s.old.results(), s.next.meanings[op.Node].columns[name].equals); i >= 0 {
		return expr.Column{Name: strconv.Itoa(i)}, true
	}
	if op == s.next.group {
		return nil, false
	}
	i := slices.IndexFunc(op.Columns, func(c flowplan.Column) bool { return c.Name == name && c.Expr != nil })
	if i < 0 {
		return s.fromRow(op.inputs[0], name)
	}
	n, _ := expr.Decode(op.Columns[i].Expr) // Compile has decoded it before
	ok = true
	n = expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, isColumn := n.(expr.Column); isColumn {
			if shown, found := s.fromRow(op.inputs[0], c.Name); found {
				return shown
			}
			ok = false
		}
		return n
	})
	return n, ok
}

// closedRow begins the ID of a Temporal's entry that stands for a row of the table. Its key follows.
const closedRow = 0xff

// departure returns a function that schedules the deletion of the table's row with a key. It reports
// false instead if the row is already due.
func (c *compiler) departure(all []Departure) func(r *Run, key []byte) bool {
	if all == nil {
		return func(*Run, []byte) bool { return true }
	}
	fields := slices.Clone(c.Fields())
	for i := range fields {
		fields[i].Name = strconv.Itoa(i)
	}
	var times []*expr.Program
	for _, d := range all {
		times = append(times, c.expression(d.Expr, fields))
	}
	t := timed{c.firstOf(flowplan.Temporal)}
	return func(r *Run, key []byte) bool {
		values, until := r.sink.Values(key), int64(math.MaxInt64)
		r.budget -= 1 + int64(delta.SizeOf(values))/delta.BytesPerUnit
		for i, p := range times {
			if v, err := r.eval(p, values); err == nil {
				until = min(until, int64(eventtime.Of(v).Plus(all[i].Offset)-eventtime.UnixEpoch))
			}
		}
		if until > r.Now {
			t.schedule(r, until, delta.Delta{ID: append([]byte{closedRow}, key...), Weight: 1})
		}
		return until > r.Now
	}
}

// deleteClosed deletes the row for which departure has stored an entry with an ID.
func (r *Run) deleteClosed(id []byte) {
	r.Rows--
	r.stageSorted(id[1:], delta.Delta{Weight: lapsed})
}
