package subscribe

import (
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/result"
)

// batch collects events whose payloads share one buffer. finish sets the payloads, after the buffer
// has stopped growing.
type batch struct {
	buf    []byte
	events []Event
	ends   []int // end of each event's payload in buf

	before, after []byte // rows being encoded

	delivery Delivery // returned by finish
}

// eventOverhead is the approximate size of an Event in bytes, excluding its payload.
const eventOverhead = 80

func (b *batch) reset() { b.buf, b.events, b.ends = b.buf[:0], b.events[:0], b.ends[:0] }

// memory returns the number of bytes that a reused batch keeps allocated.
func (b *batch) memory() int {
	return cap(b.buf) + cap(b.before) + cap(b.after) + cap(b.events)*eventOverhead
}

// size returns the approximate size of the collected events in bytes.
func (b *batch) size() int { return len(b.buf) + len(b.events)*eventOverhead }

// add adds an event. Its payload is the data appended to buf since the previous event.
func (b *batch) add(t EventType, cursor log.Position) {
	b.events = append(b.events, Event{Type: t, Cursor: cursor})
	b.ends = append(b.ends, len(b.buf))
}

// finish returns the collected events. They are valid until the batch is reset.
func (b *batch) finish() *Delivery {
	slicePayloads(b.events, b.buf, b.ends)
	b.delivery.Events = b.events
	return &b.delivery
}

// slicePayloads sets the Data of each event to its part of payloads.
func slicePayloads(events []Event, payloads []byte, ends []int) {
	start := 0
	for i, end := range ends {
		events[i].Data = payloads[start:end:end]
		start = end
	}
}

// addSubscribed adds the event that describes the query's columns.
func (b *batch) addSubscribed(id string, q *liveQuery) {
	b.buf = append(b.buf, `{"id":`...)
	b.buf = appendString(b.buf, id)
	b.buf = append(b.buf, `,"sql":`...)
	b.buf = appendString(b.buf, q.sql)
	b.buf = append(b.buf, `,"table":`...)
	b.buf = appendString(b.buf, q.table.QualifiedName())
	b.buf = append(b.buf, `,"columns":[`...)
	for i, o := range q.outputs {
		if i > 0 {
			b.buf = append(b.buf, ',')
		}
		b.buf = append(b.buf, `{"name":`...)
		b.buf = appendString(b.buf, o.name)
		b.buf = append(b.buf, `,"type":`...)
		b.buf = appendString(b.buf, datum.WireName(o.typ.String()))
		b.buf = append(b.buf, '}')
	}
	b.buf = append(b.buf, "]}"...)
	b.add(Subscribed, log.Position{})
}

// addPosition adds a Ready or Progress event.
func (b *batch) addPosition(t EventType, p log.Position) {
	b.buf = append(b.buf, `{"position":`...)
	b.buf = appendString(b.buf, p.String())
	b.buf = append(b.buf, '}')
	b.add(t, p)
}

// addReset adds the event that invalidates the subscriber's rows. The rows at p follow it. A
// subscriber that resumes at the event's cursor gets another reset.
func (b *batch) addReset(reason string, p log.Position) {
	b.buf = append(b.buf, `{"reason":`...)
	b.buf = appendString(b.buf, reason)
	b.buf = append(b.buf, `,"position":`...)
	b.buf = appendString(b.buf, p.String())
	b.buf = append(b.buf, '}')
	b.add(Reset, p.WithTag(voidTag))
}

// addFailed adds the event that reports why the subscription ends.
func (b *batch) addFailed(p *problem.Error) {
	b.buf = append(b.buf, `{"error":{"code":`...)
	b.buf = appendString(b.buf, string(p.Code))
	b.buf = append(b.buf, `,"message":`...)
	b.buf = appendString(b.buf, p.Message)
	if p.Hint != "" {
		b.buf = append(b.buf, `,"hint":`...)
		b.buf = appendString(b.buf, p.Hint)
	}
	b.buf = append(b.buf, "}}"...)
	b.add(Failed, log.Position{})
	b.events[len(b.events)-1].Problem = p
}

// addRow adds an event with one row, encoded as a JSON object. Initial rows have no transition.
func (b *batch) addRow(t EventType, transition string, row []byte, meta metadata, cursor log.Position) {
	b.buf = append(b.buf, `{"row":`...)
	b.buf = append(b.buf, row...)
	if transition != "" {
		b.buf = append(b.buf, `,"transition":"`...)
		b.buf = append(b.buf, transition...)
		b.buf = append(b.buf, '"')
	}
	b.buf = appendMetadata(b.buf, meta)
	b.add(t, cursor)
}

// addUpdate adds an event with a row before and after a change.
func (b *batch) addUpdate(before, after []byte, meta metadata, cursor log.Position) {
	b.buf = append(b.buf, `{"old":`...)
	b.buf = append(b.buf, before...)
	b.buf = append(b.buf, `,"new":`...)
	b.buf = append(b.buf, after...)
	b.buf = appendMetadata(b.buf, meta)
	b.add(Updated, cursor)
}

// addResultChange adds a change of a result. It has no cursor, because the subscriber's result
// corresponds to a position only after it has received all changes up to that position.
func (b *batch) addResultChange(c result.Change, initial bool) {
	event, place := Updated, c.To
	switch {
	case initial:
		event = InitialRow
	case c.Old == nil:
		event = Inserted
	case c.New == nil:
		event, place = Deleted, c.From
	}
	if event == Updated {
		b.buf = append(append(b.buf, `{"old":`...), c.Old...)
		b.buf = append(append(b.buf, `,"new":`...), c.New...)
		if place >= 0 {
			b.buf = strconv.AppendInt(append(b.buf, `,"old_index":`...), int64(c.From), 10)
		}
	} else {
		b.buf = append(append(append(b.buf, `{"row":`...), c.Old...), c.New...)
	}
	if place >= 0 {
		b.buf = strconv.AppendInt(append(b.buf, `,"index":`...), int64(place), 10)
	}
	b.buf = append(b.buf, '}')
	b.add(event, log.Position{})
}

// appendMetadata appends the last members of a payload.
func appendMetadata(dst []byte, meta metadata) []byte {
	dst = append(dst, `,"partition":`...)
	dst = strconv.AppendUint(dst, uint64(meta.partition), 10)
	dst = append(dst, `,"offset":`...)
	dst = strconv.AppendUint(dst, uint64(meta.offset), 10)
	dst = append(dst, `,"timestamp":`...)
	dst = datum.AppendJSON(dst, datum.IntOf(datum.TimestampTZ, meta.timestamp))
	return append(dst, '}')
}

// appendString appends s as a JSON string.
func appendString(dst []byte, s string) []byte {
	return datum.AppendJSON(dst, datum.TextOf(s))
}
