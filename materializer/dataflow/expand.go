package dataflow

import (
	"encoding/binary"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// expansion is the operator Expand.
type expansion struct {
	*operator
	failing     operator      // has the origin of the input
	first, last int           // the places of the ends of a series, or both of a list
	successor   *expr.Program // Node.Next
}

func (c *compiler) expand(op *operator) {
	places, args := c.columns(op.fields, op.Keys)
	e, element := &expansion{operator: op, failing: *op, first: places[0], last: places[len(places)-1]}, args[0].Type
	if element.Elem != nil {
		element = *element.Elem
	}
	e.successor = c.expression(op.Next, withField(nil, flowplan.Element, element))
	op.fields, op.origin = withField(op.fields, op.Name, element), -1
	op.drain = func(r *Run) bool {
		for r.budget > 0 {
			if d := r.queues.peek(op.number); d == nil || !e.expand(r, d) {
				break
			}
			r.queues.pop(op.number)
			r.cursor, r.matches = nil, 0
		}
		return r.queues.drained(op)
	}
}

// expand emits the rows for d, and reports whether it has finished. Run.matches counts them.
func (e *expansion) expand(r *Run, d *delta.Delta) bool {
	first, last := d.Values[e.first], d.Values[e.last]
	if rest, _ := r.sortersOf(e.number); rest.Size() > 0 {
		for rows := range rest.Take() {
			e.emit(r, d, r.deltaOf(&rows[0]).Values[0])
		}
		return rest.Size() == 0
	}
	switch err := e.CheckExpansion(r.program.Version, first, last); {
	case err != nil:
		r.reject(&e.failing, d, err)
	case first.IsNull() || last.IsNull():
	case first.Kind() != datum.List:
		return e.series(r, d, first, last)
	default:
		return e.list(r, d, e.elements(first.List()))
	}
	return true
}

// list is expand for a list. If it is interrupted, it leaves the remaining elements in a sorter, from
// which each turn reads only those that it emits.
func (e *expansion) list(r *Run, d *delta.Delta, elements []datum.Value) bool {
	if e.DropsList { // each Run stores d again
		d.Values = slices.Clone(d.Values)
		d.Values[e.first] = datum.Value{}
	}
	rest, _ := r.sortersOf(e.number)
	for i, v := range elements {
		if !e.emit(r, d, v) {
			rest.Add(delta.Sorted{Key: binary.BigEndian.AppendUint32(nil, uint32(i)), Values: elements[i : i+1], Weight: 1})
		}
	}
	return rest.Size() == 0
}

func (e *expansion) elements(list []datum.Value) (distinct []datum.Value) {
	if !e.Distinct {
		return list
	}
	seen := make(map[string]bool, len(list))
	for i, v := range list {
		if key := string(groupKey(nil, list, i)); !seen[key] {
			seen[key], distinct = true, append(distinct, v)
		}
	}
	return distinct
}

// series is expand for a series. Run.cursor has the element at which it was interrupted.
func (e *expansion) series(r *Run, d *delta.Delta, at, last datum.Value) bool {
	if len(r.cursor) > 0 {
		i, _ := binary.Varint(r.cursor)
		at = datum.IntOf(at.Kind(), i)
	}
	for ok := true; ok && !e.IsBeyond(at, last); at, ok = e.next(r, at) {
		if !e.emit(r, d, at) {
			r.cursor = binary.AppendVarint(nil, at.Int())
			return false
		}
	}
	return true
}

// next adds the step, and reports whether the sum is in range.
func (e *expansion) next(r *Run, at datum.Value) (datum.Value, bool) {
	if e.successor != nil {
		v, err := r.eval(e.successor, []datum.Value{at})
		return v, err == nil
	}
	sum, ok := numeric.Add(at.Int(), e.Step)
	if e.Months != 0 {
		sum, ok = builtin.AddInterval(at, e.Months, 0, e.Step)
	}
	return datum.IntOf(at.Kind(), sum), ok
}

// emit returns false instead of emitting a row if the budget is spent. Version 1 is never interrupted.
func (e *expansion) emit(r *Run, d *delta.Delta, element datum.Value) bool {
	if r.extended {
		if r.budget <= 0 {
			return false
		}
		r.budget-- // a row that a filter drops has no other cost
	}
	r.emit(e.operator, delta.Delta{ID: elementID(d.ID, r.matches), Values: delta.WithValue(d.Values, element), Weight: d.Weight})
	r.matches++
	return true
}

// elementID is childID for a number that may exceed 16 bits. The bytes before such a number keep the IDs
// in order, and those after it keep them unique.
func elementID(id []byte, n int64) []byte {
	if n < math.MaxUint16 {
		return childID(id, nil, int(n))
	}
	return childID(id, binary.BigEndian.AppendUint32([]byte{0xff, 0xff}, uint32(n)), math.MaxUint16)
}
