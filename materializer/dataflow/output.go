package dataflow

import (
	"encoding/binary"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/storage"
)

// Sink is the table that receives the result.
type Sink interface {
	// Key returns the key of a result row, of at most MaxKey bytes. An error leaves the row out.
	Key(id []byte, values []datum.Value) ([]byte, error)
	// Put writes a row. entered reports that the previous result lacked its key.
	Put(key []byte, values []datum.Value, entered bool)
	// Delete deletes a row. retracted tells the readers of a Followed view that the ttl is not the cause.
	Delete(key []byte, retracted bool)
	// Keys returns the first keys in the table that are not less than from. The first publication
	// deletes those that the result lacks.
	Keys(from []byte, limit int) [][]byte
	// Values returns the row with one of the keys from the last call of Keys.
	Values(key []byte) []datum.Value
}

// stagedKey is the net change of one key since the last publication, in version 1 and in a refresh.
// While a transaction is in progress, several rows can have the same key.
type stagedKey struct {
	rows   []delta.Delta
	stored bool
}

// stagedPrefix differs between publications, so that no scan meets the deleted keys of another.
func (r *Run) stagedPrefix() []byte {
	return binary.BigEndian.AppendUint64([]byte{keyStaged}, uint64(r.Published))
}

func (r *Run) output(root *operator, d delta.Delta) {
	if r.program.extension != nil {
		d.Values = unknownAsNull(d.Values)
	}
	if r.program.precedesCut(d.Values) {
		return
	}
	key, err := r.sink.Key(d.ID, d.Values)
	if err != nil {
		r.reject(&operator{origin: root.origin}, &d, err)
		return
	}
	r.Rows += d.Weight
	if r.extended {
		r.stageSorted(key, d)
		return
	}
	s := r.staged[string(key)]
	if s == nil {
		s = new(stagedKey)
		if r.Staged > 0 && !root.appendOnly {
			raw := r.get(append(r.stagedPrefix(), key...))
			rows, ok := delta.DecodeAll(raw)
			s.rows, s.stored = rows, raw != nil
			delta.Intact(ok)
		}
		r.staged[string(key)] = s
	}
	opposite := func(o delta.Delta) bool { return o.Weight != d.Weight && delta.SameValues(o.Values, d.Values) }
	if i := slices.IndexFunc(s.rows, opposite); i >= 0 {
		s.rows = slices.Delete(s.rows, i, i+1)
	} else {
		s.rows = append(s.rows, delta.Delta{Values: d.Values, Weight: d.Weight})
	}
}

// Stage adds a row that was computed elsewhere to the next publication, or a deletion if the weight
// is negative. d.ID is its key, which must not be staged yet.
func (r *Run) Stage(d delta.Delta) {
	r.staged[string(d.ID)] = &stagedKey{rows: []delta.Delta{{Values: d.Values, Weight: d.Weight}}}
}

// saveStaged moves the staged keys from memory to the store.
func (r *Run) saveStaged() {
	for key, s := range r.staged {
		var raw []byte
		for i := range s.rows {
			raw = s.rows[i].Append(raw)
		}
		if raw != nil {
			r.Staged++
		}
		if s.stored {
			r.Staged--
		}
		if raw != nil || s.stored {
			r.store.Set(append(r.stagedPrefix(), key...), raw)
		}
	}
	clear(r.staged)
}

// atomicUnits is the additional budget for each row that must be published at once.
const atomicUnits = 8

// conclude follows the computation of a transaction.
func (r *Run) conclude(atomic int64) {
	r.program.eventClock(r.Progress).advance(r.partial != 0)
	switch {
	case r.partial != 0:
		r.phase = idle
	case r.extended:
		r.concludeSorted(atomic)
	case r.Staged == 0 && r.Published > 0:
		for _, key := range slices.Sorted(maps.Keys(r.staged)) {
			r.publish([]byte(key), r.staged[key].rows)
		}
		clear(r.staged)
		r.finish()
	default:
		r.saveStaged()
		if r.phase = publishing; r.Published == 0 {
			r.phase = sweeping
		}
		if r.Staged <= atomic {
			r.budget = max(r.budget, atomic*atomicUnits)
		}
	}
}

func (r *Run) sweep() {
	keys := r.sink.Keys(r.cursor, r.pageSize())
	for _, key := range keys {
		if r.cursor = successor(key); r.get(append(r.stagedPrefix(), key...)) == nil {
			r.sink.Delete(key, false)
		}
	}
	if len(keys) == 0 {
		r.cursor, r.phase = nil, publishing
	}
}

func (r *Run) publishStored() {
	prefix := r.stagedPrefix()
	page := r.scan(slices.Concat(prefix, r.cursor), storage.After(prefix), r.pageSize())
	for _, e := range page {
		rows, ok := delta.DecodeAll(e.Value)
		delta.Intact(ok)
		r.publish(e.Key[len(prefix):], rows)
		r.store.Set(e.Key, nil)
		r.cursor = e.Key[len(prefix):]
		r.Staged--
	}
	if delta.Intact(len(page) > 0 || r.Staged == 0); r.Staged == 0 {
		r.finish()
		r.budget = 0 // readers get a chance to see this result
	}
}

func (r *Run) publish(key []byte, rows []delta.Delta) {
	r.budget -= 2
	if i := slices.IndexFunc(rows, func(d delta.Delta) bool { return d.Weight > 0 }); i >= 0 {
		r.sink.Put(key, rows[i].Values, len(rows) == 1)
	} else if len(rows) > 0 {
		r.sink.Delete(key, false)
	}
}

// finish records that the result of the current transaction is published.
func (r *Run) finish() {
	r.Published, r.phase, r.cursor = r.started, idle, nil
	r.Index, r.Since = 0, 0
	if next := r.queues.peek(inbox); next != nil {
		r.Since, r.Index = next.Values[0].Int(), next.Values[1].Int()
	}
}
