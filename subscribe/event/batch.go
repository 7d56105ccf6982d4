package event

import (
	"iter"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/result"
	"kalamlog.dev/kalam/subscribe/tag"
)

// Batch collects events whose payloads share one buffer. Finish sets the payloads, after the buffer
// has stopped growing.
type Batch struct {
	buf    []byte
	events []Event
	ends   []int // end of each event's payload in buf

	Before, After []byte // scratch space for rows being encoded

	delivery Delivery // returned by Finish
}

// Overhead is the approximate size of an Event in bytes, excluding its payload.
const Overhead = 80

// Len returns the number of collected events.
func (b *Batch) Len() int { return len(b.events) }

// Reset removes all events.
func (b *Batch) Reset() { b.buf, b.events, b.ends = b.buf[:0], b.events[:0], b.ends[:0] }

// Memory returns the number of bytes that a reused batch keeps allocated.
func (b *Batch) Memory() int {
	return cap(b.buf) + cap(b.Before) + cap(b.After) + cap(b.events)*Overhead
}

// Size returns the approximate size of the collected events in bytes.
func (b *Batch) Size() int { return len(b.buf) + len(b.events)*Overhead }

// add adds an event. Its payload is the data appended to buf since the previous event.
func (b *Batch) add(t Type, cursor log.Position) {
	b.events = append(b.events, Event{Type: t, Cursor: cursor})
	b.ends = append(b.ends, len(b.buf))
}

// Add adds a copy of an event from another node.
func (b *Batch) Add(e *Event) {
	b.buf = append(b.buf, e.Data...)
	b.add(e.Type, e.Cursor)
}

// Finish returns the collected events. They are valid until the batch is reset.
func (b *Batch) Finish() *Delivery {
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

func (b *Batch) addSubscribed(id, sql, table string, columns iter.Seq2[string, string], warnings []string) {
	b.buf = append(b.buf, `{"id":`...)
	b.buf = appendString(b.buf, id)
	b.buf = append(b.buf, `,"sql":`...)
	b.buf = appendString(b.buf, sql)
	b.buf = append(b.buf, `,"table":`...)
	b.buf = appendString(b.buf, table)
	b.buf = append(b.buf, `,"columns":[`...)
	start := len(b.buf)
	for name, typ := range columns {
		if len(b.buf) > start {
			b.buf = append(b.buf, ',')
		}
		b.buf = append(b.buf, `{"name":`...)
		b.buf = appendString(b.buf, name)
		b.buf = append(b.buf, `,"type":`...)
		b.buf = appendString(b.buf, datum.WireName(typ))
		b.buf = append(b.buf, '}')
	}
	b.buf = append(b.buf, ']')
	if len(warnings) > 0 {
		b.buf = appendWarnings(append(b.buf, ','), warnings)
	}
	b.buf = append(b.buf, '}')
	b.add(Subscribed, log.Position{})
}

// AddPosition adds a Ready or Progress event.
func (b *Batch) AddPosition(t Type, p log.Position) {
	b.buf = append(b.buf, `{"position":`...)
	b.buf = appendString(b.buf, p.String())
	b.buf = append(b.buf, '}')
	b.add(t, p)
}

// AddReset adds the event that invalidates the subscriber's rows. The rows at p follow it. A
// subscriber that resumes at the event's cursor gets another reset.
func (b *Batch) AddReset(reason string, p log.Position) {
	b.buf = append(b.buf, `{"reason":`...)
	b.buf = appendString(b.buf, reason)
	b.buf = append(b.buf, `,"position":`...)
	b.buf = appendString(b.buf, p.String())
	b.buf = append(b.buf, '}')
	b.add(Reset, p.WithTag(tag.Void))
}

// AddFailed adds the event that reports why the subscription ends.
func (b *Batch) AddFailed(p *problem.Error) {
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

// AddRow adds an event with one row, encoded as a JSON object. Initial rows have no transition.
func (b *Batch) AddRow(t Type, transition string, row []byte, meta Metadata, cursor log.Position) {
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

// AddUpdate adds an event with a row before and after a change.
func (b *Batch) AddUpdate(before, after []byte, meta Metadata, cursor log.Position) {
	b.buf = append(b.buf, `{"old":`...)
	b.buf = append(b.buf, before...)
	b.buf = append(b.buf, `,"new":`...)
	b.buf = append(b.buf, after...)
	b.buf = appendMetadata(b.buf, meta)
	b.add(Updated, cursor)
}

// AddResultChange adds a change of a result. It has no cursor, because the subscriber's result
// corresponds to a position only after it has received all changes up to that position.
func (b *Batch) AddResultChange(c result.Change, initial bool) {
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

// AddOfMember adds e as an event of a set's query with the given index. e.Data may be nil.
func (b *Batch) AddOfMember(index int, e *Event) {
	b.buf = strconv.AppendInt(append(b.buf, `{"query":`...), int64(index), 10)
	if e.Data != nil {
		b.buf = append(append(b.buf, ','), e.Data[1:len(e.Data)-1]...)
	}
	b.buf = append(b.buf, '}')
	b.add(e.Type, log.Position{})
	b.events[len(b.events)-1].Problem = e.Problem
}

// AddConsistent adds the event with a set's position, and the position from which each query resumes.
func (b *Batch) AddConsistent(at log.Position, queries []string) {
	b.buf = append(appendString(append(b.buf, `{"position":`...), at.String()), `,"queries":[`...)
	for _, p := range queries {
		b.buf = append(appendString(b.buf, p), ',')
	}
	b.buf = append(b.buf[:len(b.buf)-1], "]}"...)
	b.add(Consistent, log.Position{})
}

// appendMetadata appends the last members of a payload.
func appendMetadata(dst []byte, meta Metadata) []byte {
	dst = append(dst, `,"partition":`...)
	dst = strconv.AppendUint(dst, uint64(meta.Partition), 10)
	dst = append(dst, `,"offset":`...)
	dst = strconv.AppendUint(dst, uint64(meta.Offset), 10)
	dst = append(dst, `,"timestamp":`...)
	dst = datum.AppendJSON(dst, datum.IntOf(datum.TimestampTZ, meta.Timestamp))
	return append(dst, '}')
}

// appendString appends s as a JSON string.
func appendString(dst []byte, s string) []byte {
	return datum.AppendJSON(dst, datum.TextOf(s))
}
