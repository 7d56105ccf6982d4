package dataflow

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// temporal is a filter on now(). It stores each row under the next time at which it enters or leaves.
type temporal struct {
	*timed
	places  []int // of Bounds
	endless bool  // a row that leaves at infinity is not stored, as it was in version 1
}

func (c *compiler) temporal(op *operator) {
	if op.Final != nil {
		c.timeToLive(op)
		return
	}
	t := &temporal{timed: &timed{operator: op}, endless: c.Version > flowplan.FirstVersion}
	for _, b := range op.Bounds {
		i, _ := c.column(op.fields, b.Column)
		t.places = append(t.places, i)
		if b.Clock != nil {
			c.err = cmp.Or(c.err, b.Clock.Load())
		}
	}
	t.handle(func(r *Run, d delta.Delta) { t.change(r, d, false) }, func(r *Run, d delta.Delta, due int64) {
		if len(d.Values) == 0 {
			r.deleteClosed(d.ID)
			return
		}
		shown, _ := t.period(d.Values, due-1)
		t.change(r, d, shown)
	})
}

// next reports whether a bound with the value x admits a row at the time now, and until when that holds.
func (t *temporal) next(b flowplan.Bound, x, now int64) (admits bool, until int64) {
	if t.endless && b.Leaves && x >= flowplan.Far {
		return true, math.MaxInt64
	}
	crossings := []int64{min(max(x, -flowplan.Far), flowplan.Far) + b.Offset}
	if b.Clock != nil {
		crossings = b.Clock.Crossings(crossings[0])
		if b.Clock.Once && b.Leaves {
			crossings = crossings[max(0, len(crossings)-1):]
		} else if b.Clock.Once {
			crossings = crossings[:min(1, len(crossings))]
		}
	}
	admits = b.Leaves
	for _, at := range crossings {
		if at > now {
			return admits, at
		}
		admits = !admits
	}
	return admits, math.MaxInt64
}

// period reports whether a row passes the filter at the time now, and when that changes next.
func (t *temporal) period(values []datum.Value, now int64) (passes bool, until int64) {
	for at := now; at < math.MaxInt64; {
		from, end := at, int64(math.MaxInt64)
		for i, b := range t.Bounds {
			v := values[t.places[i]]
			if v.IsNull() {
				return false, math.MaxInt64
			}
			if admits, next := t.next(b, v.Int(), at); admits {
				end = min(end, next)
			} else {
				from = max(from, next)
			}
		}
		if from == now {
			return true, end
		}
		if from == at {
			return false, at
		}
		at = from
	}
	return false, math.MaxInt64
}

// change stores or removes a row, and emits the difference. shown tells that the output has the row.
func (t *temporal) change(r *Run, d delta.Delta, shown bool) {
	passes, next := t.period(d.Values, r.Now)
	if passes && !shown {
		r.emit(t.operator, d)
	} else if shown && !passes {
		r.emit(t.operator, delta.Delta{ID: d.ID, Values: d.Values, Weight: -1})
	}
	t.schedule(r, next, d)
}

// timed is an operator that stores rows under the time at which their output changes.
type timed struct{ *operator }

// handle sets the drain. change gets each input, and revise each stored row that is due.
func (t *timed) handle(change func(*Run, delta.Delta), revise func(r *Run, d delta.Delta, due int64)) {
	t.appendOnly = false
	t.drain = func(r *Run) bool {
		if !t.advance(r, t.clock(r), revise) {
			return false
		}
		for d := range r.queues.input(t.operator) {
			change(r, *d)
		}
		return r.queues.drained(t.operator)
	}
}

// clock returns the time up to which rows are due.
func (t *timed) clock(r *Run) int64 {
	if t.Final == nil {
		return r.Now
	}
	return min(r.Now, r.program.ttl.limit(r))
}

func (t *timed) keyAt(time int64, id []byte) []byte {
	return append(binary.BigEndian.AppendUint64(t.key(0, nil, nil), uint64(time)), id...)
}

// schedule adds or removes a row that is due at the time next.
func (t *timed) schedule(r *Run, next int64, d delta.Delta) {
	if next < math.MaxInt64 {
		r.track(t.keyAt(next, d.ID), d.Weight, delta.AppendValues(nil, d.Values))
		r.slots[t.number].due = earliest(r.slots[t.number].due, next)
	}
}

// advance handles the rows whose time has come, and reports whether it has finished.
func (t *timed) advance(r *Run, now int64, revise func(r *Run, d delta.Delta, due int64)) bool {
	due, prefix := &r.slots[t.number].due, t.key(0, nil, nil)
	for *due != 0 && *due <= now {
		if r.budget <= 0 {
			return false
		}
		from := t.keyAt(*due, r.cursor)
		page := r.scan(from, t.keyAt(now+1, nil), r.pageSize())
		if len(page) == 0 {
			*due, r.cursor = 0, nil
			for _, e := range r.scan(from, storage.After(prefix), 1) {
				*due = int64(binary.BigEndian.Uint64(e.Key[len(prefix):]))
			}
		}
		for _, e := range page {
			in := codec.Decoder{Src: e.Value}
			d := delta.Delta{ID: e.Key[len(prefix)+8:], Values: delta.ReadValues(&in), Weight: 1}
			delta.Intact(!in.Bad)
			*due, r.cursor = int64(binary.BigEndian.Uint64(e.Key[len(prefix):])), d.ID
			r.set(e.Key, true, nil)
			revise(r, d, *due)
		}
	}
	return true
}

// UsesTime reports whether a stored plan has a filter on now() or a watermark. Its time cannot move
// backward.
func UsesTime(plan []byte) bool {
	p, err := Compile(plan)
	return err == nil && slices.ContainsFunc(p.operators, func(op *operator) bool {
		return op.Op == flowplan.Temporal || op.Op == flowplan.Tick || op.Op == flowplan.Admit
	})
}
