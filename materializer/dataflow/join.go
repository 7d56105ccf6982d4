package dataflow

import (
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// The inputs of a join.
const (
	left = iota
	right
)

// join stores the rows of both inputs by their join key, or looks them up in their tables. Outer joins
// also count the matches of each stored left row. It handles one delta at a time, so a self-join finds
// each pair once.
type join struct {
	*operator
	keys  [2][]int
	where *expr.Program
	nulls []datum.Value // the right half of a row without a match

	lookups [2]*lookup                              // nil for an input that is always stored
	times   [2]func(*delta.Delta) eventtime.Instant // of Interval
}

func (c *compiler) join(op *operator, others []datum.Field) {
	both := slices.Concat(op.fields, others)
	j := &join{operator: op, where: c.expression(op.Where, both), nulls: make([]datum.Value, len(others))}
	j.keys[left], _ = c.columns(op.fields, op.Keys)
	j.keys[right], _ = c.columns(others, op.RightKeys)
	if op.Op == flowplan.MarkJoin {
		both = withField(op.fields, op.Name, datum.Type{Kind: datum.Bool})
	}
	op.fields, op.origin, op.appendOnly = both, -1, op.appendOnly && op.Op == flowplan.InnerJoin
	for side, b := range op.Interval {
		j.times[side] = c.instantIn(op.inputs[side].fields, flowplan.Bound{Column: b.Column})
	}
	c.withTimers(op, expiry{subject: j.storedKey, free: freeEntry})
	c.findLookups(j)
	op.drain = func(r *Run) bool {
		if !r.tableOf(j.lookups[left]).catchUp() || !r.tableOf(j.lookups[right]).catchUp() {
			return false
		}
		for r.budget > 0 && !r.queues.drained(op) && j.change(r, r.queues.peek(op.number)) {
			r.queues.pop(op.number)
		}
		return r.queues.drained(op)
	}
}

// change handles a delta, and reports whether it has finished. Otherwise the Progress records where
// it continues.
func (j *join) change(r *Run, d *delta.Delta) bool {
	if j.canMatch(d) {
		group := groupKey(r.scratch.group, d.Values, j.keys[d.Port]...)
		r.scratch.group = group
		if !j.probe(r, d, group) {
			return false
		}
		j.remember(r, d, group)
	}
	if d.Port == left {
		j.emitLeft(r, d, r.matches, d.Weight)
	}
	r.cursor, r.matches = nil, 0
	return true
}

// remember makes d visible to the later deltas of the other input.
func (j *join) remember(r *Run, d *delta.Delta, group []byte) {
	if t := r.tableOf(j.lookups[d.Port]); t != nil {
		t.consume(group, d)
		return
	}
	key := j.entryKey(d, group)
	r.track(key, d.Weight, joinEntry(r.matches, d.Values))
	delete(r.partners, string(key[:len(key)-len(d.ID)]))
}

func joinEntry(matches int64, values []datum.Value) []byte {
	var space [256]byte
	return slices.Clone(delta.AppendValues(binary.AppendVarint(space[:0], matches), values))
}

// joinedRow decodes an entry whose key is a prefix followed by an ID.
func (r *Run) joinedRow(e storage.Entry, prefix []byte) (d delta.Delta, matches int64) {
	in := codec.Decoder{Src: e.Value}
	matches = in.Varint()
	d = delta.Delta{ID: e.Key[len(prefix):], Values: r.readValues(&in), Weight: 1}
	delta.Intact(!in.Bad)
	return d, matches
}

// probe pairs d with the rows of the other input in a group, and reports whether it has seen all.
func (j *join) probe(r *Run, d *delta.Delta, group []byte) bool {
	if t := r.tableOf(j.lookups[1-d.Port]); t != nil {
		return t.probe(d, group)
	}
	prefix := j.key(1-d.Port, group, nil)
	for r.budget > 0 {
		limit := r.pageSize()
		page := j.candidates(r, d, prefix, limit)
		for _, e := range page {
			partner, matches := r.joinedRow(e, prefix)
			if j.Interval != nil {
				partner.ID = partner.ID[eventtime.Size:]
			}
			j.pair(r, d, &partner, e.Key, matches)
		}
		if len(page) < limit {
			return true
		}
		r.cursor = successor(page[limit-1].Key[len(prefix):])
	}
	return false
}

// maxPartners limits Run.partners.
const maxPartners = 4096

// partnersOf returns the next stored rows that have a prefix. It charges the same for cached rows.
func (r *Run) partnersOf(prefix []byte, limit int) []storage.Entry {
	if page, ok := r.partners[string(prefix)]; ok && len(r.cursor) == 0 && len(page) < limit {
		return r.charge(page)
	}
	page := r.scan(append(slices.Clip(prefix), r.cursor...), storage.After(prefix), limit)
	if len(r.cursor) == 0 && len(page) < limit {
		if r.partners == nil || len(r.partners) == maxPartners {
			r.partners = map[string][]storage.Entry{}
		}
		r.partners[string(prefix)] = page
	}
	return page
}

// pair joins d with a row of the other input. If that is stored, it has a key and a number of matches.
func (j *join) pair(r *Run, d, partner *delta.Delta, key []byte, matches int64) {
	a, b := d, partner
	if d.Port == right {
		a, b = b, a
	}
	r.scratch.pair = append(append(r.scratch.pair[:0], a.Values...), b.Values...)
	pair := delta.Delta{ID: j.id(a.ID, b.ID), Values: r.scratch.pair, Weight: d.Weight}
	if !r.match(j.operator, j.where, &pair) {
		return
	}
	flips := false // whether the left row gains its first match or loses its last
	switch {
	case j.Op == flowplan.InnerJoin:
	case d.Port == left:
		r.matches++
	case j.lookups[left] != nil: // d is the only match
		matches, flips = oneIf(d.Weight < 0), true
	default:
		r.set(key, true, joinEntry(matches+d.Weight, a.Values))
		delete(r.partners, string(key[:len(key)-len(a.ID)]))
		flips = matches == 0 || matches+d.Weight == 0
	}
	if flips {
		j.emitLeft(r, a, matches, -1)
	}
	if j.Op != flowplan.MarkJoin {
		if j.parent == nil || j.parent.Op != flowplan.Project { // a projection makes its own copy
			pair.Values = r.values.Clone(pair.Values)
		}
		r.emit(j.operator, pair)
	}
	if flips {
		j.emitLeft(r, a, matches+d.Weight, 1)
	}
}

// emitLeft emits the output that depends on whether a left row has matches.
func (j *join) emitLeft(r *Run, d *delta.Delta, matches, weight int64) {
	if j.Op == flowplan.MarkJoin {
		r.emit(j.operator, delta.Delta{ID: d.ID, Values: delta.WithValue(d.Values, datum.BoolOf(matches > 0)), Weight: weight})
	} else if j.Op == flowplan.LeftJoin && matches == 0 {
		r.emit(j.operator, delta.Delta{ID: j.id(d.ID, nil), Values: slices.Concat(d.Values, j.nulls), Weight: weight})
	}
}

// id returns the ID of a pair of rows.
func (j *join) id(a, b []byte) []byte {
	switch j.Identity - 1 {
	case left:
		return a
	case right:
		return b
	}
	return childID(a, b, len(a))
}

// canMatch reports whether the key of d has NULL only where that matches NULL.
func (j *join) canMatch(d *delta.Delta) bool {
	for i, place := range j.keys[d.Port] {
		if d.Values[place].IsNull() && !slices.Contains(j.NullSafe, i) {
			return false
		}
	}
	return true
}
