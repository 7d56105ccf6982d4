package dataflow

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// Lateness defines the watermark of a plan. All fields are microseconds.
type Lateness struct {
	Bound  int64 `json:"bound"`  // by which the watermark trails the slowest lane
	Idle   int64 `json:"idle"`   // after which a lane without events no longer counts
	Silent int64 `json:"silent"` // without any events, after which the watermark follows the clock

	Start int64 `json:"start,omitempty"` // the least watermark after the build, as a stored event time
}

// Watermark is the part of Progress that belongs to a plan with Lateness.
type Watermark struct {
	Late int64 // changes that were dropped

	at      eventtime.Instant // earlier events are late
	lanes   []lane
	checked int64 // Progress.Now at the last advance
	heard   int64 // Progress.Now at the last advance with events
	silent  int64 // time since the last event, while there were timers
	wake    int64 // when a Run is needed even without input; 0: never

	firstTimer []byte // a lower bound of the names of all timers; empty if there are none
	freeing    []byte // the key at which that timer continues
}

// lane is a source, or a partition of it, whose events arrive roughly in order.
type lane struct {
	newest, previous eventtime.Instant
	quiet            int64 // time in which only other lanes had events, or justHeard
}

// justHeard marks a lane that has had an event since the last advance.
const justHeard = -1

// The limits beyond which an event time is implausible.
const (
	maxClockSkew = int64(time.Minute / time.Microsecond)
	maxLeap      = calendar.MicrosPerDay
)

// pausesPerTimeout keeps a single pause, such as an outage, from counting as a whole timeout.
const pausesPerTimeout = 4

// Time returns the watermark in microseconds, if there is one yet.
func (w *Watermark) Time() (int64, bool) { return int64(w.at - eventtime.UnixEpoch), w.at > 0 }

func (c *compiler) admit(op *operator) {
	timeOf, first := c.instantIn(op.fields, op.Bounds[0]), len(c.lanes)
	c.lanes, c.timers = append(c.lanes, slices.Repeat([]*operator{op}, op.Lanes)...), cmp.Or(c.timers, op)
	if op.Identity == 0 {
		op.origin = -1
	}
	op.push = func(r *Run, d delta.Delta) {
		at, partition := timeOf(&d), 0
		if op.Lanes > 1 { // the ID of a stream's row begins with its partition
			partition = int(binary.BigEndian.Uint16(d.ID)) % op.Lanes
		}
		if l := &r.Watermark.lanesOf(len(r.program.lanes))[first+partition]; d.Weight > 0 {
			l.observe(at, eventtime.UnixEpoch.Plus(r.Now))
		}
		if at == 0 || at < r.Watermark.at {
			r.Watermark.Late++
			return
		}
		if op.Identity == 0 { // the retraction of an earlier version may have been late
			d.ID = childID(d.ID, at.Append(nil), 0)
		}
		r.emit(op, d)
	}
}

func (c *compiler) freeze(op *operator) {
	timeOf := c.instantIn(op.fields, op.Bounds[0])
	op.push = func(r *Run, d delta.Delta) {
		if timeOf(&d) >= r.Watermark.at {
			r.emit(op, d)
		}
	}
}

// lanesOf returns the lanes of a plan that has n of them.
func (w *Watermark) lanesOf(n int) []lane {
	if len(w.lanes) == 0 {
		w.lanes = make([]lane, n)
	}
	return w.lanes
}

// observe records an event. It ignores times in the future, and believes a leap only the second time.
func (l *lane) observe(at, now eventtime.Instant) {
	if at == 0 || at > now.Plus(maxClockSkew) {
		return
	}
	believed := at
	if l.newest > 0 && at > l.newest.Plus(maxLeap) {
		believed = min(at, l.previous)
	}
	l.newest, l.previous, l.quiet = max(l.newest, believed), at, justHeard
}

// extrapolate returns the time that silent sources are assumed to have reached.
func (w *Watermark) extrapolate(elapsed, timeout int64, now eventtime.Instant) eventtime.Instant {
	if w.silent < timeout {
		elapsed = min(elapsed, timeout/pausesPerTimeout)
	}
	w.silent += elapsed
	if w.silent < timeout {
		return 0
	}
	var newest eventtime.Instant
	for _, l := range w.lanes {
		newest = max(newest, l.newest)
	}
	if newest == 0 { // all events were in the future
		return now.Plus(-timeout)
	}
	return newest.Plus(w.silent - timeout)
}

// nextWake returns the time at which state can be freed or the silence must be measured, or 0.
func (w *Watermark) nextWake(limits *Lateness, now int64) int64 {
	switch {
	case len(w.firstTimer) == 0 || w.checked == 0:
		return 0
	case w.hasDueTimer():
		return now
	case w.silent < limits.Silent: // rounded, because each change wakes the leader
		pause := limits.Silent / pausesPerTimeout
		return (now/pause + 1) * pause
	}
	return now + int64(eventtime.Read(w.firstTimer)-w.at) + 1
}

// Diverges returns the reason why the result may differ from that of the query, or "".
func (p *Program) Diverges(progress *Progress) string {
	switch w := &progress.Watermark; {
	case w.Late > 0:
		return "it has dropped late events"
	case len(w.lanes) > 0 && slices.ContainsFunc(p.allOf(flowplan.Source), func(op *operator) bool { return *progress.expired(op) > 0 }):
		return "it includes rows that have expired from a source"
	case w.at > 0 && slices.ContainsFunc(p.operators, func(op *operator) bool { return op.Op == flowplan.Freeze }):
		return "its older events are joined with earlier versions of a table"
	case p.ttl.isOverdue(progress):
		return "it keeps rows beyond their ttl until they are final"
	}
	return ""
}

func (w *Watermark) numbers() []*int64 {
	all := []*int64{&w.Late, (*int64)(&w.at), &w.checked, &w.heard, &w.silent, &w.wake}
	for i := range w.lanes {
		l := &w.lanes[i]
		all = append(all, (*int64)(&l.newest), (*int64)(&l.previous), &l.quiet)
	}
	return all
}

func (w *Watermark) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(w.lanes)))
	if len(w.lanes) == 0 {
		return dst
	}
	dst = appendNumbers(dst, w.numbers())
	return codec.AppendBytes(codec.AppendBytes(dst, w.firstTimer), w.freeing)
}

func (w *Watermark) decode(d *codec.Decoder) {
	w.lanes = make([]lane, d.Count(3))
	if len(w.lanes) == 0 {
		return
	}
	readNumbers(d, w.numbers())
	w.firstTimer, w.freeing = d.Bytes(), d.Bytes()
}

// instantIn returns a function that computes the time of a Bound for a row.
func (c *compiler) instantIn(fields []datum.Field, b flowplan.Bound) func(*delta.Delta) eventtime.Instant {
	place, _ := c.column(fields, b.Column)
	return func(d *delta.Delta) eventtime.Instant { return eventtime.Of(d.Values[place]).Plus(b.Offset) }
}
