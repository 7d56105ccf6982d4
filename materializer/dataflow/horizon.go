package dataflow

import (
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Horizon is the time from which the windows of a view can still change. A plan that reads the view
// assumes that it has reached no later time, so none of these changes is late. The numbers are stored.
type Horizon instant

// The horizons that are not times.
const (
	Interleaved Horizon = -1 // the changes come from Kafka partitions, of which others may be behind
	NoHorizon   Horizon = 0  // the source closes no windows
	AllOpen     Horizon = 1  // any window may still change
)

// Horizon returns the horizon of the published result.
func (p *Program) Horizon(progress *Progress) Horizon {
	length, closes := p.windowLength()
	switch {
	case !closes:
		return NoHorizon
	case p.hasSessions(): // they can last for any time
		return AllOpen
	case progress.phase > computing: // the watermark is ahead of the result
		return AllOpen
	}
	return max(AllOpen, Horizon(progress.Watermark.at.plus(-length)))
}

// windowLength returns how far the start of an open window can trail the watermark, if windows close.
func (p *Program) windowLength() (length int64, closes bool) {
	for _, op := range p.operators {
		if (op.Op == Group || op.Op == Top) && op.Expires != nil {
			length, closes = max(length, op.Expires[0].Offset), true
		}
	}
	return length, closes
}

func (p *Program) hasSessions() bool {
	return slices.ContainsFunc(p.operators, func(op *operator) bool { return op.Session != "" })
}

// ReaderWarning returns what those who read a stored plan with a lateness must know, or "".
func ReaderWarning(plan []byte) string {
	switch p, err := Compile(plan); {
	case err != nil:
	case p.hasSessions():
		return "its sessions can last for any time, so the lateness frees no state while it changes"
	case p.firstOf(Group) != nil && p.Horizon(new(Progress)) == NoHorizon:
		return "its groups never close, so their changes may be dropped as late; give it a lateness too"
	}
	return ""
}

// firstSource returns the number of the source below the first inputs of op.
func (op *operator) firstSource() int {
	for len(op.inputs) > 0 {
		op = op.inputs[0]
	}
	return op.Source
}

// horizon returns where an Admit keeps the Horizon of its source during a transaction.
func (r *Run) horizon(admit *operator) *int64 { return &r.slots[admit.number].matches }

// setHorizons takes Transaction.Horizons from the header in the inbox.
func (r *Run) setHorizons(all []datum.Value) {
	for _, admit := range r.program.lanes {
		h := int64(NoHorizon)
		if len(all) > 0 {
			h = all[admit.firstSource()].Int()
		}
		*r.horizon(admit) = h
	}
}

// The limits of the time that Kafka partitions get to catch up with each other.
const (
	minGrace = int64(time.Second / time.Microsecond)
	maxGrace = 30 * minGrace
)

func (l *Lateness) grace() int64 { return min(max(l.Bound, minGrace), maxGrace) }

// hasHeardInterleaved reports whether the transaction has Interleaved events.
func (r *Run) hasHeardInterleaved() bool {
	for i, l := range r.lanes() {
		if l.quiet == justHeard && Horizon(*r.horizon(r.program.lanes[i])) == Interleaved {
			return true
		}
	}
	return false
}

// afterGrace returns the time that the sources had reached at least a grace period ago, or 0, while
// events are interleaved. The slot of the first Admit has the next such time, and is due at the end.
func (r *Run) afterGrace(reached instant, interleaved bool) (believed instant) {
	s, limits := &r.slots[r.program.timers.number], r.program.lateness
	switch {
	case interleaved && r.Now >= s.due-limits.grace():
		if s.due != 0 {
			believed = readInstant(s.cursor)
		}
		s.due, s.cursor = r.Now+2*limits.grace(), reached.append(nil)
	case s.due == 0:
		believed = reached
	case r.Now >= s.due:
		s.due, s.cursor, believed = 0, nil, max(reached, r.slowestLane(0, limits.Idle))
	}
	return believed
}

// extendGrace keeps the end of the grace period from staying due during partial transactions.
func (r *Run) extendGrace() {
	if s := &r.slots[r.program.timers.number]; s.due != 0 && s.due <= r.Now {
		s.due = r.Now + r.program.lateness.grace()
	}
}
