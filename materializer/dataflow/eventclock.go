package dataflow

import (
	"cmp"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
)

// eventClock advances a Watermark at the end of a transaction, from the events that the lanes have
// had and the horizons of the sources. It needs neither the store nor a budget.
type eventClock struct {
	mark   *Watermark
	limits *Lateness   // nil if the plan has no watermark
	admits []*operator // the Admit of each lane
	first  *operator   // the first Admit
	slots  []slot      // it uses those of the Admits
	now    int64       // as in Progress
}

func (p *Program) eventClock(progress *Progress) eventClock {
	return eventClock{mark: &progress.Watermark, limits: p.lateness, admits: p.lanes, first: p.timers, slots: progress.slots, now: progress.Now}
}

// advance follows the computation of a transaction, unless that is partial. The rows of a
// backfill or of one feed can therefore arrive in any order.
func (c eventClock) advance(partial bool) {
	w, limits, now := c.mark, c.limits, eventtime.UnixEpoch.Plus(c.now)
	if limits == nil {
		return
	}
	if partial {
		c.extendGrace()
		return
	}
	var reached eventtime.Instant
	interleaved := c.hasHeardInterleaved()
	if slices.ContainsFunc(w.lanesOf(len(c.admits)), func(l lane) bool { return l.quiet == justHeard }) {
		reached = c.slowestLane(c.now-cmp.Or(w.heard, c.now), limits.Idle)
		w.heard, w.silent = c.now, 0
	} else if len(w.firstTimer) > 0 {
		reached = w.extrapolate(c.now-cmp.Or(w.checked, c.now), limits.Silent, now)
	}
	reached = c.withinHorizons(c.afterGrace(reached, interleaved))
	w.at, w.checked = max(w.at, eventtime.Instant(limits.Start), min(reached, now).Plus(-limits.Bound)), c.now
}

// slowestLane returns the time that all lanes have reached, except for idle ones.
func (c eventClock) slowestLane(elapsed, timeout int64) eventtime.Instant {
	reached := eventtime.Last
	for i, admit := range c.admits {
		l := &c.mark.lanes[i]
		if l.quiet == justHeard {
			l.quiet = 0
		} else {
			l.quiet += min(elapsed, timeout/pausesPerTimeout)
		}
		if l.quiet < timeout && !c.follows(admit) {
			reached = min(reached, l.newest)
		}
	}
	return reached
}

// horizon returns where an Admit keeps the Horizon of its source during a transaction.
func (c eventClock) horizon(admit *operator) *int64 { return &c.slots[admit.number].matches }

// setHorizons takes Transaction.Horizons from the header in the inbox.
func (c eventClock) setHorizons(all []datum.Value) {
	for _, admit := range c.admits {
		h := int64(NoHorizon)
		if len(all) > 0 {
			h = all[admit.firstSource()].Int()
		}
		*c.horizon(admit) = h
	}
}

// follows reports whether the source of an Admit has a horizon, which then replaces its lanes.
func (c eventClock) follows(admit *operator) bool { return Horizon(*c.horizon(admit)) >= AllOpen }

// withinHorizons limits the time that the lanes have reached, however long a view has been idle.
func (c eventClock) withinHorizons(reached eventtime.Instant) eventtime.Instant {
	if !slices.ContainsFunc(c.admits, func(admit *operator) bool { return !c.follows(admit) }) {
		reached = eventtime.Last
	}
	for _, admit := range c.admits {
		if h := eventtime.Instant(*c.horizon(admit)); c.follows(admit) && h < reached {
			reached, c.mark.silent = h, 0 // the clock cannot advance it
		}
	}
	return reached
}

// The limits of the time that Kafka partitions get to catch up with each other.
const (
	minGrace = int64(time.Second / time.Microsecond)
	maxGrace = 30 * minGrace
)

func (l *Lateness) grace() int64 { return min(max(l.Bound, minGrace), maxGrace) }

// hasHeardInterleaved reports whether the transaction has Interleaved events.
func (c eventClock) hasHeardInterleaved() bool {
	for i, l := range c.mark.lanesOf(len(c.admits)) {
		if l.quiet == justHeard && Horizon(*c.horizon(c.admits[i])) == Interleaved {
			return true
		}
	}
	return false
}

// afterGrace returns the time that the sources had reached at least a grace period ago, or 0, while
// events are interleaved. The slot of the first Admit has the next such time, and is due at the end.
func (c eventClock) afterGrace(reached eventtime.Instant, interleaved bool) (believed eventtime.Instant) {
	s, limits := &c.slots[c.first.number], c.limits
	switch {
	case interleaved && c.now >= s.due-limits.grace():
		if s.due != 0 {
			believed = eventtime.Read(s.cursor)
		}
		s.due, s.cursor = c.now+2*limits.grace(), reached.Append(nil)
	case s.due == 0:
		believed = reached
	case c.now >= s.due:
		s.due, s.cursor, believed = 0, nil, max(reached, c.slowestLane(0, limits.Idle))
	}
	return believed
}

// extendGrace keeps the end of the grace period from staying due during partial transactions.
func (c eventClock) extendGrace() {
	if s := &c.slots[c.first.number]; s.due != 0 && s.due <= c.now {
		s.due = c.now + c.limits.grace()
	}
}
