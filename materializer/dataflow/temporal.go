package dataflow

import (
	"encoding/binary"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// temporal is a filter on now(). It stores each row under the next time at which it enters or leaves.
type temporal struct {
	*operator
	places  []int // of Bounds
	endless bool  // a row that leaves at infinity is not stored, as it was in version 1
}

func (c *compiler) temporal(op *operator) {
	t := &temporal{operator: op, endless: c.Version > FirstVersion}
	for _, b := range op.Bounds {
		i, _ := c.column(op.fields, b.Column)
		t.places = append(t.places, i)
	}
	op.appendOnly = false
	op.drain = func(r *Run) bool {
		if !t.advance(r) {
			return false
		}
		for d := range r.input(op) {
			t.change(r, *d)
		}
		return r.drained(op)
	}
}

// period returns the half-open interval in which a row passes the filter.
func (t *temporal) period(values []datum.Value) (from, until int64) {
	until = math.MaxInt64
	for i, b := range t.Bounds {
		v := values[t.places[i]]
		if v.IsNull() {
			return 0, 0
		}
		const far = 1 << 61 // keeps infinite times from overflowing
		if t.endless && b.Leaves && v.Int() >= far {
			continue
		}
		if at := min(max(v.Int(), -far), far) + b.Offset; b.Leaves {
			until = min(until, at)
		} else {
			from = max(from, at)
		}
	}
	return from, until
}

func (t *temporal) keyAt(time int64, id []byte) []byte {
	return append(binary.BigEndian.AppendUint64(t.key(0, nil, nil), uint64(time)), id...)
}

func (t *temporal) change(r *Run, d Delta) {
	next, until := t.period(d.Values)
	if until <= max(next, r.Now) {
		return
	}
	if next <= r.Now {
		r.emit(t.operator, d)
		next = until
	}
	if next < math.MaxInt64 {
		r.track(t.keyAt(next, d.ID), d.Weight, appendValues(nil, d.Values))
		r.slots[t.number].due = earliest(r.slots[t.number].due, next)
	}
}

// advance handles the rows whose time has come, and reports whether it has finished.
func (t *temporal) advance(r *Run) bool {
	due, prefix := &r.slots[t.number].due, t.key(0, nil, nil)
	for *due != 0 && *due <= r.Now {
		if r.budget <= 0 {
			return false
		}
		from := t.keyAt(*due, r.cursor)
		page := r.scan(from, t.keyAt(r.Now+1, nil), r.pageSize())
		if len(page) == 0 {
			*due, r.cursor = 0, nil
			for _, e := range r.scan(from, storage.After(prefix), 1) {
				*due = int64(binary.BigEndian.Uint64(e.Key[len(prefix):]))
			}
		}
		for _, e := range page {
			in := codec.Decoder{Src: e.Value}
			d := Delta{ID: e.Key[len(prefix)+8:], Values: readValues(&in), Weight: 1}
			intact(!in.Bad)
			*due, r.cursor = int64(binary.BigEndian.Uint64(e.Key[len(prefix):])), d.ID
			r.set(e.Key, true, nil)
			if _, until := t.period(d.Values); until == *due {
				d.Weight = -1
				r.emit(t.operator, d)
			} else {
				t.change(r, d)
			}
		}
	}
	return true
}

// UsesTime reports whether a stored plan has a filter on now() or a watermark. Its time cannot move
// backward.
func UsesTime(plan []byte) bool {
	p, err := Compile(plan)
	return err == nil && slices.ContainsFunc(p.operators, func(op *operator) bool { return op.Op == Temporal || op.Op == Admit })
}
