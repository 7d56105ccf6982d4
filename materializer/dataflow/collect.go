package dataflow

import (
	"encoding/binary"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// maxListBytes limits the elements of one result.
const maxListBytes = 4 << 20

// addElement stores or deletes the argument of a row with a sort key.
func (a *aggregator) addElement(r *Run, group []byte, acc *accumulator, d *delta.Delta, key []byte) {
	value, before := datum.AppendValue(nil, d.Values[a.arg]), max(0, -d.Weight)
	if a.spec.Distinct { // equal values become neighbors, even if they are written differently
		key = slices.Concat(key[:len(key)-len(d.ID)], groupKey(nil, d.Values, a.arg), shorten(value))
		before, _ = binary.Varint(r.get(a.op.key(a.part, group, key)))
	}
	var raw []byte
	if before+d.Weight > 0 {
		raw = append(binary.AppendVarint(nil, before+d.Weight), value...)
	}
	r.set(a.op.key(a.part, group, key), before > 0, raw)
	if before == 0 || raw == nil {
		acc.size += d.Weight * int64(delta.SizeOf(d.Values[a.arg:][:1])+len(a.spec.Separator))
		acc.changed = r.started
	}
}

// listVersion returns the output of a Group for an aggregate that collects.
func (acc *accumulator) listVersion() (datum.Value, error) {
	switch {
	case acc.size > maxListBytes:
		return datum.Value{}, problem.New(problem.OutOfRange, "the aggregated values have more than %d MiB", maxListBytes>>20)
	case acc.size == 0:
		return datum.Value{}, nil
	}
	return datum.IntOf(datum.BigInt, acc.changed), nil
}

// collector implements Collect. It stores its output with the state of the group, for retractions.
type collector struct {
	*operator
	group *operator
}

func (c *compiler) collect(op, group *operator) {
	op.fields = slices.Clone(op.fields)
	for _, f := range op.Fields {
		i, _ := c.column(op.fields, f.Name)
		op.fields[i] = f
	}
	l := &collector{op, group}
	deferChanges(op, l.absorb, l.build)
}

func (l *collector) outputKey(id []byte) []byte {
	return l.group.key(len(l.group.Aggregates)+1, id, nil)
}

func (l *collector) absorb(r *Run, p *pending, d *delta.Delta) {
	if p.retractsOutput(d.ID, d) {
		in := codec.Decoder{Src: r.get(l.outputKey(d.ID))}
		values := delta.ReadValues(&in)
		delta.Intact(!in.Bad)
		r.emit(l.operator, delta.Delta{ID: d.ID, Values: values, Weight: -1})
		r.set(l.outputKey(d.ID), true, nil)
	}
	p.set(d.ID, d)
}

func (l *collector) build(r *Run, p *pending) bool {
	for p.ready() {
		_, d := p.peek()
		if d == nil {
			return true
		}
		p.pop()
		if d.Weight > 0 {
			values := slices.Clone(d.Values)
			for i, a := range l.group.Aggregates {
				if v := &values[len(l.group.Keys)+i]; a.Collects() && !v.IsNull() && !isUnknown(*v) {
					*v = combineElements(a, r.elementsOf(l.group.key(i+1, d.ID, nil)))
				}
			}
			r.set(l.outputKey(d.ID), false, delta.AppendValues(nil, values))
			r.emit(l.operator, delta.Delta{ID: d.ID, Values: values, Weight: 1})
		}
		if r.budget <= 0 {
			break
		}
	}
	return false
}

// elementsOf reads the elements of one result.
func (r *Run) elementsOf(prefix []byte) (all []datum.Value) {
	const limit = 256
	for from := prefix; ; {
		page := r.scan(from, storage.After(prefix), limit)
		for _, e := range page {
			in := codec.Decoder{Src: e.Value}
			in.Varint()
			all = append(all, delta.ReadValue(&in))
			delta.Intact(!in.Bad)
		}
		if len(page) < limit {
			return all
		}
		from = successor(page[limit-1].Key)
	}
}

func combineElements(a flowplan.Aggregate, elements []datum.Value) datum.Value {
	if a.Distinct {
		elements = slices.CompactFunc(elements, func(x, y datum.Value) bool {
			return delta.SameValues([]datum.Value{datum.Canonical(x)}, []datum.Value{datum.Canonical(y)})
		})
	}
	if a.Func == flowplan.List {
		return datum.ListOf(elements)
	}
	texts := make([]string, len(elements))
	for i, v := range elements {
		texts[i] = v.Str()
	}
	return datum.TextOf(strings.Join(texts, string(a.Separator)))
}
