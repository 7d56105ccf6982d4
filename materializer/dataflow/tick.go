package dataflow

import (
	"cmp"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
)

// tick adds the time of a clock that changes rarely, such as the current date. It stores each row under
// the time of the next change.
type tick struct{ *timed }

func (c *compiler) tick(op *operator) {
	t := tick{&timed{operator: op}}
	op.fields = withField(op.fields, op.Name, datum.Type{Kind: datum.TimestampTZ})
	c.err = cmp.Or(c.err, op.Clock.Load())
	t.handle(t.change, func(r *Run, d delta.Delta, due int64) {
		t.emit(r, delta.Delta{ID: d.ID, Values: d.Values, Weight: -1}, t.Clock.At(due-1))
		t.change(r, d)
	})
}

func (t tick) emit(r *Run, d delta.Delta, shown int64) {
	d.Values = delta.WithValue(d.Values, datum.IntOf(datum.TimestampTZ, shown))
	r.emit(t.operator, d)
}

func (t tick) change(r *Run, d delta.Delta) {
	shown, next := t.Clock.At(r.Now), int64(math.MaxInt64)
	for _, at := range slices.Concat(t.Clock.Crossings(shown), t.Clock.Crossings(shown+1)) {
		if at > r.Now {
			next = min(next, at)
		}
	}
	t.emit(r, d, shown)
	t.schedule(r, next, d)
}
