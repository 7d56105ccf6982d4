package dataflow

import (
	"math"

	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
)

// ttl is the Temporal that removes old rows. If the view is Followed, it keeps each row until that is
// final and published, however long ago its time has passed.
type ttl struct {
	timed
	place int // of its Bound
}

func (c *compiler) timeToLive(op *operator) {
	place, _ := c.column(op.fields, op.Bounds[0].Column)
	c.ttl = &ttl{timed{op}, place}
	c.ttl.handle(c.ttl.change, c.ttl.remove)
}

// limit returns the latest time of a row that may leave. The watermark moves only with a publication,
// so the rows behind it are published. A rebuild uses that of the view. Any other build has none, and
// must not bring expired rows back.
func (t *ttl) limit(r *Run) int64 {
	if r.PausedTTL && r.Published > 0 {
		return 0
	}
	at := max(r.Watermark.at, eventtime.Instant(r.program.lateness.Start))
	if !r.Followed || r.Published == 0 && at == 0 {
		return math.MaxInt64
	}
	return int64(at-eventtime.UnixEpoch) - *t.Final - 1 + t.Bounds[0].Offset
}

func (t *ttl) change(r *Run, d delta.Delta) {
	v := d.Values[t.place]
	if v.IsNull() {
		return
	}
	due := max(1, min(max(v.Int(), -flowplan.Far), flowplan.Far)+t.Bounds[0].Offset) // stored times are positive
	switch {
	case v.Int() >= flowplan.Far:
		due = math.MaxInt64
	case d.Weight > 0 && due <= t.clock(r), d.Weight < 0 && due <= r.Now && r.get(t.keyAt(due, d.ID)) == nil:
		return
	}
	r.cursor = nil // of an advance that a new reader has cut short
	r.emit(t.operator, d)
	t.schedule(r, due, d)
}

func (t *ttl) remove(r *Run, d delta.Delta, _ int64) {
	if len(d.Values) == 0 {
		r.deleteClosed(d.ID)
		return
	}
	d.Weight, r.lapsing = -1, r.Followed && r.Published > 0
	r.emit(t.operator, d)
	r.lapsing = false
}

// suspend negates the time of the first row between Runs while that waits for the watermark, so that
// the view is not Due. t may be nil, also in the following methods.
func (t *ttl) suspend(r *Run) {
	if t != nil && r.slots[t.number].due > t.limit(r) {
		r.slots[t.number].due *= -1
	}
}

func (t *ttl) resume(r *Run) {
	if t != nil && r.slots[t.number].due < 0 {
		r.slots[t.number].due *= -1
	}
}

// removalOf returns the weight with which the first publication deletes a row of an earlier generation.
// A rebuild keeps open rows beyond their ttl, so only its query can have removed one.
func (t *ttl) removalOf(r *Run, key []byte) int64 {
	if !r.Followed {
		return deleted
	}
	if t == nil || r.Frontier == nil || r.program.lateness.Start == 0 {
		return lapsed
	}
	for _, c := range r.Frontier.Times {
		isWindow := c.Leaves != nil && *c.Leaves == t.Bounds[0].Offset && c.Lag == *t.Final
		if isWindow && !IsPast(r.sink.Values(key)[c.Column], *c.Leaves, t.limit(r)) {
			return deleted
		}
	}
	return lapsed
}

// isOverdue reports whether the result may have rows whose time has passed.
func (t *ttl) isOverdue(p *Progress) bool {
	if t == nil || p.Published == 0 {
		return false
	}
	due := p.slots[t.number].due
	return due < 0 && -due <= p.Now || due > 0 && due <= p.Now && !p.Busy()
}
