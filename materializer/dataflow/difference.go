package dataflow

import (
	"bytes"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/baretree"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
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

// entryKey returns a result of Run.briefKey.
func (t *tableInput) entryKey(kind int, group, id []byte) []byte {
	return t.run.briefKey(t.join.operator, kind*hiddenParts+t.side, group, id)
}

// Announce records that the tables include the deltas, which Submit does for its own. They wait for catchUp
// in the queues of their sources, because converting them needs budget.
func (r *Run) Announce(deltas []delta.Delta) {
	for i := 0; r.tables != nil && i < len(deltas); i++ {
		if source := r.program.sources[deltas[i].Port]; r.tableOf(source.lookup) != nil && IsLookedUp(deltas[i].ID) {
			r.queues.push(source.number, deltas[i])
		}
	}
}

// catchUp subtracts the announced deltas from the difference, and reports whether it has finished.
// Until then, the join must not consume any delta. t may be nil.
func (t *tableInput) catchUp() bool {
	if t == nil {
		return true
	}
	for announced := range t.run.queues.input(t.source) {
		d := *announced
		if group := t.convert(&d); group != nil && bytes.Compare(d.ID, t.copied) >= 0 {
			t.add(group, &d, -d.Weight)
		}
	}
	return t.run.queues.drained(t.source)
}

// consume adds a delta that the join has handled to the difference.
func (t *tableInput) consume(group []byte, d *delta.Delta) {
	t.add(group, d, d.Weight)
	delete(t.groups, string(group))
}

// add adds a row with a weight to the difference, where it cancels its opposite.
func (t *tableInput) add(group []byte, d *delta.Delta, weight int64) {
	kind, opposite := extraRow, hiddenRow
	if weight < 0 {
		kind, opposite = opposite, kind
	}
	r, key := t.run, t.entryKey(opposite, group, d.ID)
	switch values, ok := baretree.Of(&t.recent[opposite]).Get(string(key)); {
	case ok && delta.SameValues(values, d.Values):
		baretree.Of(&t.recent[opposite]).Delete(string(key))
	case t.stored[opposite] > 0 && bytes.Equal(r.get(key), joinEntry(0, d.Values)):
		r.set(key, true, nil)
		t.stored[opposite]--
	default:
		baretree.Of(&t.recent[kind]).Set(string(t.entryKey(kind, group, d.ID)), d.Values)
		r.budget -= d.Units() - 1
	}
}

func (t *tableInput) isHidden(group, id []byte) bool {
	key := t.entryKey(hiddenRow, group, id)
	_, ok := baretree.Of(&t.recent[hiddenRow]).Get(string(key))
	return ok || t.stored[hiddenRow] > 0 && t.run.get(key) != nil
}

// extraRows returns at least the first extra rows of a group from the cursor on, in no order.
func (t *tableInput) extraRows(group []byte, limit int) (rows []delta.Delta) {
	r, prefix := t.run, t.entryKey(extraRow, group, nil)
	from := append(slices.Clip(prefix), r.cursor...)
	baretree.Of(&t.recent[extraRow]).Ascend(string(from), func(key string, values []datum.Value) bool {
		id, ok := strings.CutPrefix(key, string(prefix))
		if ok {
			rows = append(rows, delta.Delta{ID: []byte(id), Values: values, Weight: 1})
		}
		return ok && len(rows) < limit
	})
	if t.stored[extraRow] == 0 {
		return rows
	}
	for _, e := range r.scan(from, storage.After(prefix), limit) {
		d, _ := r.joinedRow(e, prefix)
		rows = append(rows, d)
	}
	return rows
}

// save moves the recent entries to the store.
func (t *tableInput) save() {
	for kind := range t.recent {
		for key, values := range baretree.Of(&t.recent[kind]).Scan {
			t.run.set([]byte(key), false, joinEntry(0, values))
			t.stored[kind]++
		}
		baretree.Of(&t.recent[kind]).Clear()
	}
}

func (r *Run) saveDifferences() {
	for _, t := range r.tables {
		if t != nil {
			t.save()
		}
	}
}
