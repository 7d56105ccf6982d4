package dataflow

import (
	"bytes"
	"encoding/binary"
	"sync"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// grouping implements GROUP BY. Each group is one entry, which a turn reads and writes once.
type grouping struct {
	*operator
	keys       []int
	aggregates []aggregator
	failing    *operator // lists the errors of input rows, whose IDs may equal those of groups

	spareGroups, spareMaps sync.Pool
}

// group is a group that a Run changes.
type group struct {
	id           []byte
	keys         []datum.Value
	rows         int64
	accumulators []accumulator
	stored       bool

	before       []datum.Value // its previous output; nil: none
	failedBefore error
}

// inputErrors is added to the label of an operator that lists two kinds of errors.
const inputErrors = 1 << 20

func (c *compiler) group(op *operator) {
	g, in := &grouping{operator: op, failing: &operator{label: op.label + inputErrors, origin: op.origin}}, op.fields
	g.keys, op.fields = c.columns(in, op.Keys)
	for i, spec := range op.Aggregates {
		a := c.aggregate(op, i, in)
		g.aggregates, op.fields = append(g.aggregates, a), withField(op.fields, spec.Name, a.result)
	}
	op.origin, op.appendOnly, op.revises, op.drain = -1, false, true, g.drainAll
	op.grouping = g
	c.withTimers(op, c.groupExpiry(op, g.keys))
}

// emitEmptyGroups emits the row that each aggregation without keys has for no input, and that of Unit.
func (r *Run) emitEmptyGroups() {
	for _, op := range r.program.operators {
		if op.Op != flowplan.Group && op.Op != flowplan.Unit || len(op.Keys) > 0 {
			continue
		}
		values := make([]datum.Value, len(op.Aggregates))
		for i, a := range op.Aggregates {
			if a.Func == "count" {
				values[i] = datum.IntOf(datum.BigInt, 0)
			}
		}
		r.emit(op, delta.Delta{Values: values, Weight: 1})
	}
}

func (g *grouping) drainGroups(r *Run) bool {
	if r.queues.drained(g.operator) {
		return true
	}
	var changed []*group
	var id []byte
	byID, ok := g.spareMaps.Get().(map[string]*group)
	if !ok {
		byID = map[string]*group{}
	}
	sortKeys := make([][]byte, len(g.aggregates))
	for d := range r.queues.input(g.operator) {
		if err := g.sortKeys(d, sortKeys); err != nil {
			r.reject(g.failing, d, err)
			continue
		}
		id = groupKey(id, d.Values, g.keys...)
		one := byID[string(id)]
		if one == nil {
			one = g.load(r, r.bytes.Clone(id), d)
			byID[string(id)], changed = one, append(changed, one)
		}
		one.rows += d.Weight
		for i := range g.aggregates {
			g.aggregates[i].add(r, one.id, &one.accumulators[i], d, sortKeys[i])
		}
	}
	for _, one := range changed {
		g.save(r, one)
		delete(byID, string(one.id))
		g.recycle(one)
	}
	g.spareMaps.Put(byID)
	return r.queues.drained(g.operator)
}

// sortKeys computes all that can fail for a row, before any aggregate counts it.
func (g *grouping) sortKeys(d *delta.Delta, keys [][]byte) (err error) {
	for i := range g.aggregates {
		if a := &g.aggregates[i]; a.ordered && err == nil && !a.misses(d) {
			keys[i], err = a.order.key(keys[i][:0], d)
		}
	}
	return err
}

// recycle keeps the memory of a group for decode.
func (g *grouping) recycle(one *group) {
	clear(one.keys)
	clear(one.accumulators)
	*one = group{keys: one.keys[:0], accumulators: one.accumulators}
	g.spareGroups.Put(one)
}

func (g *grouping) load(r *Run, id []byte, d *delta.Delta) *group {
	one := g.decode(id, r.get(r.briefKey(g.operator, 0, id, nil)))
	if g.withholds(r, id) {
		return one
	}
	for _, place := range g.keys {
		one.keys = append(one.keys, datum.Canonical(d.Values[place]))
	}
	one.before, one.failedBefore = g.result(r, one)
	return one
}

// decode returns a group without its keys. raw is its entry, or nil.
func (g *grouping) decode(id, raw []byte) *group {
	one, ok := g.spareGroups.Get().(*group)
	if !ok {
		one = &group{accumulators: make([]accumulator, len(g.aggregates))}
	}
	one.id = id
	if raw != nil {
		in := codec.Decoder{Src: raw}
		one.rows, one.stored = in.Varint(), true
		for i := range g.aggregates {
			g.aggregates[i].decode(&in, &one.accumulators[i])
		}
		delta.Intact(!in.Bad)
	}
	return one
}

// result returns the output of a group, or nil if it has none.
func (g *grouping) result(r *Run, one *group) ([]datum.Value, error) {
	if one.rows == 0 && len(g.keys) > 0 {
		return nil, nil
	}
	values := append(r.values.Make(len(g.fields))[:0], one.keys...)
	for i := range g.aggregates {
		v, err := g.aggregates[i].value(&one.accumulators[i])
		if err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, nil
}

func (g *grouping) write(r *Run, one *group) {
	raw := binary.AppendVarint(r.scratch.entry[:0], one.rows)
	for i := range g.aggregates {
		if one.rows == 0 { // a Group without keys still has a result
			one.accumulators[i].gaps = gaps{}
		}
		g.aggregates[i].settle(r, one.id, &one.accumulators[i])
		raw = g.aggregates[i].encode(raw, &one.accumulators[i])
	}
	r.scratch.entry = raw
	if one.rows == 0 {
		raw = nil
	}
	r.set(r.briefKey(g.operator, 0, one.id, nil), one.stored, bytes.Clone(raw))
}

// save stores a group, and emits the change of its output.
func (g *grouping) save(r *Run, one *group) {
	g.write(r, one)
	if g.withholds(r, one.id) {
		return
	}
	after, err := g.result(r, one)
	if after == nil || one.before == nil || !delta.SameValues(one.before, after) {
		g.emitResult(r, one, one.before, one.failedBefore, -1)
		g.emitResult(r, one, after, err, 1)
	}
}

func (g *grouping) emitResult(r *Run, one *group, values []datum.Value, failed error, weight int64) {
	if failed != nil {
		r.reject(g.operator, &delta.Delta{ID: one.id, Values: one.keys, Weight: weight}, failed)
	} else if values != nil {
		r.emit(g.operator, delta.Delta{ID: one.id, Values: values, Weight: weight})
	}
}
