package dataflow

import (
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
)

// Horizon is the earliest event time that a future change of a view can have. The watermark of a plan
// that reads the view never passes it, so none of these changes is late. The numbers are stored.
type Horizon eventtime.Instant

// The horizons that are not times.
const (
	Interleaved Horizon = -1 // like NoHorizon, but they may come from Kafka partitions that are not in step
	NoHorizon   Horizon = 0  // the changes are new events, which the reader judges
	AllOpen     Horizon = 1  // any row may still change
)

// Horizon returns the horizon of a column of the published result, given its catalog.ResultTime.Lag.
func (p *Program) Horizon(progress *Progress, lag int64) Horizon {
	at := progress.Watermark.at
	if at == 0 || progress.phase > computing { // the watermark is ahead of the result
		return AllOpen
	}
	if slices.ContainsFunc(p.operators, func(op *operator) bool { return op.Forgets }) {
		for _, name := range [][]byte{progress.Watermark.firstTimer, *p.oldestSession(progress)} {
			if len(name) > 0 {
				at = min(at, eventtime.Read(name))
			}
		}
	}
	return max(AllOpen, Horizon(at.Plus(-lag)))
}

// Trails reports whether a source has a later horizon than in the last transaction that has started.
func (p *Program) Trails(progress *Progress, horizons []Horizon) bool {
	return len(horizons) > 0 && slices.ContainsFunc(p.lanes, func(admit *operator) bool {
		return horizons[admit.firstSource()] > max(AllOpen, Horizon(progress.slots[admit.number].matches))
	})
}

// follows reports whether the source of an Admit has a horizon, which then replaces its lanes.
func (r *Run) follows(admit *operator) bool { return Horizon(*r.horizon(admit)) >= AllOpen }

// withinHorizons limits the time that the lanes have reached, however long a view has been idle.
func (r *Run) withinHorizons(reached eventtime.Instant) eventtime.Instant {
	if !slices.ContainsFunc(r.program.lanes, func(admit *operator) bool { return !r.follows(admit) }) {
		reached = eventtime.Last
	}
	for _, admit := range r.program.lanes {
		if h := eventtime.Instant(*r.horizon(admit)); r.follows(admit) && h < reached {
			reached, r.Watermark.silent = h, 0 // the clock cannot advance it
		}
	}
	return reached
}

// IsPast reports whether a date or timestamp plus an offset is not after now.
func IsPast(v datum.Value, offset, now int64) bool {
	return eventtime.Of(v).Plus(offset) <= eventtime.UnixEpoch.Plus(now)
}

// expired returns where a Source counts the rows that the ttl of its view has removed.
func (p *Progress) expired(source *operator) *int64 { return &p.slots[source.number].matches }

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
func (r *Run) afterGrace(reached eventtime.Instant, interleaved bool) (believed eventtime.Instant) {
	s, limits := &r.slots[r.program.timers.number], r.program.lateness
	switch {
	case interleaved && r.Now >= s.due-limits.grace():
		if s.due != 0 {
			believed = eventtime.Read(s.cursor)
		}
		s.due, s.cursor = r.Now+2*limits.grace(), reached.Append(nil)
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
