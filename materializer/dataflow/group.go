package dataflow

import (
	"bytes"
	"encoding/binary"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// grouping implements GROUP BY. Each group is one entry, which a Run reads and writes once.
type grouping struct {
	*operator
	keys       []int
	aggregates []aggregator
	failing    *operator // lists the errors of input rows, whose IDs may equal those of groups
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

// inputErrors is added to the number of an operator that lists two kinds of errors.
const inputErrors = 1 << 20

func (c *compiler) group(op *operator) {
	g, in := &grouping{operator: op, failing: &operator{number: op.number + inputErrors, origin: op.origin}}, op.fields
	g.keys, op.fields = c.columns(in, op.Keys)
	for i, spec := range op.Aggregates {
		a := c.aggregate(op, i, in)
		g.aggregates, op.fields = append(g.aggregates, a), withField(op.fields, spec.Name, a.result)
	}
	op.origin, op.appendOnly, op.revises, op.drain = -1, false, true, g.drainGroups
	op.grouping = g
	c.withTimers(op, c.groupExpiry(op, g.keys))
}

// emitEmptyGroups emits the row that each aggregation without keys has for no input, and that of Unit.
func (r *Run) emitEmptyGroups() {
	for _, op := range r.program.operators {
		if op.Op != Group && op.Op != Unit || len(op.Keys) > 0 {
			continue
		}
		values := make([]datum.Value, len(op.Aggregates))
		for i, a := range op.Aggregates {
			if a.Func == "count" {
				values[i] = datum.IntOf(datum.BigInt, 0)
			}
		}
		r.emit(op, Delta{Values: values, Weight: 1})
	}
}

func (g *grouping) drainGroups(r *Run) bool {
	if r.drained(g.operator) {
		return true
	}
	var changed []*group
	var id []byte
	byID, sortKeys := map[string]*group{}, make([][]byte, len(g.aggregates))
	for d := range r.input(g.operator) {
		if err := g.sortKeys(d, sortKeys); err != nil {
			r.reject(g.failing, d, err)
			continue
		}
		id = groupKey(id, d.Values, g.keys...)
		one := byID[string(id)]
		if one == nil {
			one = g.load(r, bytes.Clone(id), d)
			byID[string(id)], changed = one, append(changed, one)
		}
		one.rows += d.Weight
		for i := range g.aggregates {
			g.aggregates[i].add(r, one.id, &one.accumulators[i], d, sortKeys[i])
		}
	}
	for _, one := range changed {
		g.save(r, one)
	}
	return r.drained(g.operator)
}

// sortKeys computes all that can fail for a row, before any aggregate counts it.
func (g *grouping) sortKeys(d *Delta, keys [][]byte) (err error) {
	for i := range g.aggregates {
		if a := &g.aggregates[i]; a.ordered && err == nil {
			keys[i], err = a.order.key(keys[i][:0], d)
		}
	}
	return err
}

func (g *grouping) load(r *Run, id []byte, d *Delta) *group {
	one := g.decode(id, r.get(g.key(0, id, nil)))
	one.keys = make([]datum.Value, len(g.keys))
	for i, place := range g.keys {
		one.keys[i] = datum.Canonical(d.Values[place])
	}
	one.before, one.failedBefore = g.result(one)
	return one
}

// decode returns a group without its keys. raw is its entry, or nil.
func (g *grouping) decode(id, raw []byte) *group {
	one := &group{id: id, accumulators: make([]accumulator, len(g.aggregates))}
	if raw != nil {
		in := codec.Decoder{Src: raw}
		one.rows, one.stored = in.Varint(), true
		for i := range g.aggregates {
			g.aggregates[i].decode(&in, &one.accumulators[i])
		}
		intact(!in.Bad)
	}
	return one
}

// result returns the output of a group, or nil if it has none.
func (g *grouping) result(one *group) ([]datum.Value, error) {
	if one.rows == 0 && len(g.keys) > 0 {
		return nil, nil
	}
	values := append(make([]datum.Value, 0, len(g.fields)), one.keys...)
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
	raw := binary.AppendVarint(make([]byte, 0, 64), one.rows)
	for i := range g.aggregates {
		g.aggregates[i].settle(r, one.id, &one.accumulators[i])
		raw = g.aggregates[i].encode(raw, &one.accumulators[i])
	}
	if one.rows == 0 {
		raw = nil
	}
	r.set(g.key(0, one.id, nil), one.stored, raw)
}

// save stores a group, and emits the change of its output.
func (g *grouping) save(r *Run, one *group) {
	g.write(r, one)
	after, err := g.result(one)
	if after == nil || one.before == nil || !SameValues(one.before, after) {
		g.emitResult(r, one, one.before, one.failedBefore, -1)
		g.emitResult(r, one, after, err, 1)
	}
}

func (g *grouping) emitResult(r *Run, one *group, values []datum.Value, failed error, weight int64) {
	if failed != nil {
		r.reject(g.operator, &Delta{ID: one.id, Values: one.keys, Weight: weight}, failed)
	} else if values != nil {
		r.emit(g.operator, Delta{ID: one.id, Values: values, Weight: weight})
	}
}
