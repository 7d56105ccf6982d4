package dataflow

import (
	"bytes"
	"math"
	"slices"

	"kalamlog.dev/kalam/materializer/storage"
)

// A table is ahead of a join by the deltas that the join has not consumed. The difference is what must
// be added to the table to get the rows that the join has consumed; see DESIGN.md.

// The kinds of entry in the difference.
const (
	extraRow  = iota // the table does not have it; the entry is the same as in a copy
	hiddenRow        // the table has it, but the join has yet to consume it
)

// hiddenParts is the first of the two parts of a join's state that have hidden rows.
const hiddenParts = 8

func (t *tableInput) entryKey(kind int, group, id []byte) []byte {
	return t.join.key(kind*hiddenParts+t.side, group, id)
}

// announce records that the tables include the deltas. They wait for catchUp in the queues of their
// sources, because converting them needs budget.
func (r *Run) announce(deltas []Delta) {
	for i := 0; r.tables != nil && i < len(deltas); i++ {
		if source := r.program.sources[deltas[i].Port]; r.tableOf(source.lookup) != nil && IsLookedUp(deltas[i].ID) {
			r.enqueue(source.number, deltas[i])
		}
	}
}

// catchUp subtracts the announced deltas from the difference, and reports whether it has finished.
// Until then, the join must not consume any delta. t may be nil.
func (t *tableInput) catchUp() bool {
	if t == nil {
		return true
	}
	for announced := range t.run.input(t.source) {
		d := *announced
		if group := t.convert(&d); group != nil && bytes.Compare(d.ID, t.copied) >= 0 {
			t.add(group, &d, -d.Weight)
		}
	}
	return t.run.drained(t.source)
}

// consume adds a delta that the join has handled to the difference.
func (t *tableInput) consume(group []byte, d *Delta) {
	t.add(group, d, d.Weight)
	delete(t.groups, string(group))
}

// add adds a row with a weight to the difference, where it cancels its opposite.
func (t *tableInput) add(group []byte, d *Delta, weight int64) {
	kind, opposite := extraRow, hiddenRow
	if weight < 0 {
		kind, opposite = opposite, kind
	}
	r, key, value := t.run, t.entryKey(opposite, group, d.ID), joinEntry(0, d.Values)
	switch {
	case bytes.Equal(t.recent[opposite].Get(key), value):
		t.recent[opposite].Set(key, nil)
	case t.stored[opposite] > 0 && bytes.Equal(r.get(key), value):
		r.set(key, true, nil)
		t.stored[opposite]--
	default:
		t.recent[kind].Set(t.entryKey(kind, group, d.ID), value)
		r.budget -= int64(len(value)) / bytesPerUnit
	}
}

func (t *tableInput) isHidden(group, id []byte) bool {
	key := t.entryKey(hiddenRow, group, id)
	return t.recent[hiddenRow].Get(key) != nil || t.stored[hiddenRow] > 0 && t.run.get(key) != nil
}

// extraRows returns at least the first extra rows of a group from the cursor on, in no order.
func (t *tableInput) extraRows(group []byte, limit int) (rows []Delta) {
	prefix := t.entryKey(extraRow, group, nil)
	from, to := append(slices.Clip(prefix), t.run.cursor...), storage.After(prefix)
	found := t.recent[extraRow].Scan(from, to, limit)
	if t.stored[extraRow] > 0 {
		found = append(found, t.run.scan(from, to, limit)...)
	}
	for _, e := range found {
		d, _ := t.run.joinedRow(e, prefix)
		rows = append(rows, d)
	}
	return rows
}

// save moves the recent entries to the store.
func (t *tableInput) save() {
	for kind := range t.recent {
		for _, e := range t.recent[kind].Scan(nil, nil, math.MaxInt) {
			t.run.set(e.Key, false, e.Value)
			t.stored[kind]++
		}
		t.recent[kind].Discard()
	}
}

func (r *Run) saveDifferences() {
	for _, t := range r.tables {
		if t != nil {
			t.save()
		}
	}
}
