package dataflow

import (
	"bytes"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// expiry says how an operator with Node.Expires loses its state. Each input row sets a timer, which fires
// once the watermark has passed its time. No result may depend on how soon that happens.
type expiry struct {
	// subject returns what a row's timer frees, or nil. Timers of one time fire in this order.
	subject func(d *delta.Delta) []byte
	// free deletes the state of a subject, and reports whether it has finished.
	free func(r *Run, subject []byte) bool
	// shared tells that many rows have the same timer, so a retraction does not cancel it.
	shared bool
}

// timerPart is the part that has all timers of a plan, in the state of its first Admit.
const timerPart = 0

// withTimers makes the inputs of op set the timers of e.
func (c *compiler) withTimers(op *operator, e expiry) {
	op.free = e.free
	for port, b := range op.Expires {
		if b.Column == "" {
			continue
		}
		timeOf := c.instantIn(op.inputs[port].fields, b)
		op.inputs[port].setTimer = func(r *Run, d delta.Delta) {
			if subject := e.subject(&d); subject != nil {
				at := max(timeOf(&d), r.Watermark.at) // so that it does not fire before op has stored the row
				name := append(binary.AppendUvarint(at.Append(make([]byte, 0, 2*eventtime.Size+len(subject))), uint64(op.label)), subject...)
				r.setTimer(name, d.Weight, e.shared)
			}
		}
	}
}

func (r *Run) timerKey(name []byte) []byte { return r.program.timers.key(timerPart, nil, name) }

func (r *Run) setTimer(name []byte, weight int64, shared bool) {
	if shared && (weight < 0 || r.hasTimer(name)) {
		return
	}
	r.track(r.timerKey(name), weight, []byte{1})
	if w := &r.Watermark; len(w.firstTimer) == 0 || bytes.Compare(name, w.firstTimer) < 0 {
		w.firstTimer = name
	}
}

// hasTimer reports whether a timer exists. If not, the caller must set it.
func (r *Run) hasTimer(name []byte) bool {
	if r.timers[string(name)] {
		return true
	}
	if r.timers == nil {
		r.timers = map[string]bool{}
	}
	r.timers[string(name)] = true
	return r.get(r.timerKey(name)) != nil
}

func (w *Watermark) hasDueTimer() bool {
	return len(w.firstTimer) > 0 && eventtime.Read(w.firstTimer) < w.at
}

// expire ends a Run. It has a budget of its own, so that it neither delays a result nor starves.
func (r *Run) expire(budget int64) {
	if r.program.lateness == nil || r.Adopting() {
		return
	}
	for r.budget = budget; r.budget > 0 && r.Watermark.hasDueTimer(); {
		if !r.fireTimers() {
			break
		}
	}
	r.Watermark.wake = r.Watermark.nextWake(r.program.lateness, r.Now)
}

// fireTimers fires one page of timers, and reports whether it has finished all of them.
func (r *Run) fireTimers() bool {
	w, prefix := &r.Watermark, r.timerKey(nil)
	page := r.store.Scan(r.timerKey(w.firstTimer), storage.After(prefix), r.pageSize())
	w.firstTimer = nil
	for _, e := range page {
		w.firstTimer = e.Key[len(prefix):]
		in := codec.Decoder{Src: w.firstTimer[eventtime.Size:]}
		op := r.program.labeled[in.Uvarint()]
		if r.budget <= 0 || !w.hasDueTimer() || !op.free(r, in.Src) {
			return false
		}
		w.freeing = nil
		r.set(e.Key, true, nil)
	}
	return true
}

// freeRange deletes entries for the current timer, and reports whether it has finished. The ranges of
// one timer must ascend.
func (r *Run) freeRange(from, to []byte) bool {
	w := &r.Watermark
	if bytes.Compare(w.freeing, from) < 0 {
		w.freeing = from
	}
	for bytes.Compare(w.freeing, to) < 0 {
		limit := r.pageSize()
		page := r.scan(w.freeing, to, limit)
		for _, e := range page {
			r.set(e.Key, true, nil)
		}
		if len(page) < limit {
			w.freeing = to
			break
		}
		w.freeing = successor(page[limit-1].Key)
		if r.budget <= 0 {
			return false
		}
	}
	return true
}

// freeGroup deletes all entries of a group or partition, and reports whether it has finished.
func (op *operator) freeGroup(r *Run, group []byte) bool {
	var prefixes [][]byte
	for _, part := range op.groupParts() {
		prefixes = append(prefixes, op.key(part, group, nil))
	}
	slices.SortFunc(prefixes, bytes.Compare)
	return !slices.ContainsFunc(prefixes, func(prefix []byte) bool { return !r.freeRange(prefix, storage.After(prefix)) })
}

// groupParts returns the parts in which a group can have entries.
func (op *operator) groupParts() []int {
	parts, retracts := []int{0}, !op.inputs[0].appendOnly
	if op.Op == flowplan.Top && retracts {
		return append(parts, topOthers)
	}
	for i, a := range op.Aggregates {
		if a.Distinct || a.Collects() || a.Func == first && retracts {
			parts = append(parts, i+1)
		}
	}
	if slices.ContainsFunc(op.Aggregates, flowplan.Aggregate.Collects) {
		parts = append(parts, len(op.Aggregates)+1)
	}
	return parts
}
