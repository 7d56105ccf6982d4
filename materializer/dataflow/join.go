package dataflow

import (
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// The inputs of a join.
const (
	left = iota
	right
)

// join stores the rows of both inputs by their join key. Outer joins also count the matches of each
// left row. It handles one delta at a time, so a self-join finds each pair once.
type join struct {
	*operator
	keys  [2][]int
	where *expr.Program
	nulls []datum.Value // the right half of a row without a match
}

func (c *compiler) join(op *operator, others []datum.Field) {
	both := slices.Concat(op.fields, others)
	j := &join{operator: op, where: c.expression(op.Where, both), nulls: make([]datum.Value, len(others))}
	j.keys[left], _ = c.columns(op.fields, op.Keys)
	j.keys[right], _ = c.columns(others, op.RightKeys)
	if op.Op == MarkJoin {
		both = withField(op.fields, op.Name, datum.Type{Kind: datum.Bool})
	}
	op.fields, op.origin, op.appendOnly = both, -1, op.appendOnly && op.Op == InnerJoin
	op.drain = func(r *Run) bool {
		for r.budget > 0 && !r.drained(op) && j.change(r, r.peek(op.number)) {
			r.pop(op.number)
		}
		return r.drained(op)
	}
}

// change handles a delta, and reports whether it has finished. Otherwise the Progress records where
// it continues.
func (j *join) change(r *Run, d *Delta) bool {
	if j.canMatch(d) {
		group := groupKey(nil, d.Values, j.keys[d.Port]...)
		if !j.probe(r, d, j.key(1-d.Port, group, nil)) {
			return false
		}
		key := j.key(d.Port, group, d.ID)
		r.track(key, d.Weight, joinEntry(r.matches, d.Values))
		delete(r.partners, string(key[:len(key)-len(d.ID)]))
	}
	if d.Port == left {
		j.emitLeft(r, d, r.matches, d.Weight)
	}
	r.cursor, r.matches = nil, 0
	return true
}

func joinEntry(matches int64, values []datum.Value) []byte {
	return appendValues(binary.AppendVarint(nil, matches), values)
}

// probe pairs d with the stored rows that have a prefix, and reports whether it has seen all.
func (j *join) probe(r *Run, d *Delta, prefix []byte) bool {
	for r.budget > 0 {
		limit := r.pageSize()
		page := r.partnersOf(prefix, limit)
		for _, e := range page {
			j.pair(r, d, e, e.Key[len(prefix):])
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

// pair joins d with a stored row of the other input.
func (j *join) pair(r *Run, d *Delta, stored storage.Entry, id []byte) {
	in := codec.Decoder{Src: stored.Value}
	matches := in.Varint()
	a, b := d, &Delta{ID: id, Values: readValues(&in)}
	if intact(!in.Bad); d.Port == right {
		a, b = b, a
	}
	pair := Delta{ID: j.id(a.ID, b.ID), Values: slices.Concat(a.Values, b.Values), Weight: d.Weight}
	if !r.match(j.operator, j.where, &pair) {
		return
	}
	flips := false // whether the left row gains its first match or loses its last
	switch {
	case j.Op == InnerJoin:
	case d.Port == left:
		r.matches++
	default:
		r.set(stored.Key, true, joinEntry(matches+d.Weight, a.Values))
		delete(r.partners, string(stored.Key[:len(stored.Key)-len(id)]))
		flips = matches == 0 || matches+d.Weight == 0
	}
	if flips {
		j.emitLeft(r, a, matches, -1)
	}
	if j.Op != MarkJoin {
		r.emit(j.operator, pair)
	}
	if flips {
		j.emitLeft(r, a, matches+d.Weight, 1)
	}
}

// emitLeft emits the output that depends on whether a left row has matches.
func (j *join) emitLeft(r *Run, d *Delta, matches, weight int64) {
	if j.Op == MarkJoin {
		r.emit(j.operator, Delta{ID: d.ID, Values: withValue(d.Values, datum.BoolOf(matches > 0)), Weight: weight})
	} else if j.Op == LeftJoin && matches == 0 {
		r.emit(j.operator, Delta{ID: j.id(d.ID, nil), Values: slices.Concat(d.Values, j.nulls), Weight: weight})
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
func (j *join) canMatch(d *Delta) bool {
	for i, place := range j.keys[d.Port] {
		if d.Values[place].IsNull() && !slices.Contains(j.NullSafe, i) {
			return false
		}
	}
	return true
}
