package event

import (
	"bytes"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/tag"
)

// Delivery is a sequence of consecutive events that Next returns. Subscribers with the same query
// may receive the same Delivery concurrently, so it must not be modified.
type Delivery struct {
	Events []Event

	shared bool         // several subscribers receive it
	bytes  int          // size of the payloads
	counts []eventCount // for the metrics

	mu        sync.Mutex
	encodings map[string][]byte // by format
}

// Shared reports whether other subscribers may receive the same Delivery, in which case its encoded
// form is worth caching.
func (d *Delivery) Shared() bool { return d.shared }

// Encoded returns encode(d.Events) and caches the result under the name of the format, so a shared
// Delivery is encoded only once. The result must not be modified. Encoded is safe for concurrent
// use.
func (d *Delivery) Encoded(form string, encode func([]Event) []byte) []byte {
	if !d.shared {
		return encode(d.Events)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	made, ok := d.encodings[form]
	if !ok {
		made = encode(d.Events)
		if d.encodings == nil {
			d.encodings = make(map[string][]byte, 1)
		}
		d.encodings[form] = made
	}
	return made
}

// Share copies the events of b into a Delivery for the given number of subscribers.
func (b *Batch) Share(holders int, c Counters) *Delivery {
	d := &Delivery{Events: slices.Clone(b.events), shared: holders > 1, bytes: len(b.buf)}
	slicePayloads(d.Events, bytes.Clone(b.buf), b.ends)
	d.counts = c.countByType(d.Events)
	return d
}

// Memory returns the approximate size in bytes of d and one encoding of it.
func (d *Delivery) Memory() int { return 2*d.bytes + len(d.Events)*Overhead }

// WithMark returns a copy of d in which all positions have a mark, or d if m is zero.
func (d *Delivery) WithMark(m tag.Mark) *Delivery {
	if m == 0 {
		return d
	}
	events := slices.Clone(d.Events)
	for i := len(events) - 1; i >= 0; i-- {
		e := &events[i]
		e.Cursor = m.On(e.Cursor)
		if e.Type == Ready || e.Type == Progress || e.Type == Reset {
			e.Data = markPayload(m, e.Data)
		}
		if e.Type == Reset {
			m = tag.VoidMark // for the events before it
		}
	}
	return &Delivery{Events: events}
}

// markPayload adds the mark to the position in the last member of a JSON object.
func markPayload(m tag.Mark, data []byte) []byte {
	end := len(data) - len(`"}`)
	start := bytes.LastIndexByte(data[:end], '"') + 1
	p, err := log.ParsePosition(string(data[start:end]))
	if err != nil {
		panic("subscribe: an event does not end with its position: " + err.Error())
	}
	return slices.Concat(data[:start], []byte(m.On(p).String()), data[end:])
}

// Counters has a metric for each type of a subscription's events.
type Counters map[Type]prometheus.Counter

// NewCounters returns the counters of a vector whose only label is the type.
func NewCounters(byType *prometheus.CounterVec) Counters {
	c := Counters{}
	for _, t := range []Type{Subscribed, InitialRow, Ready, Inserted, Updated, Deleted, Progress, Reset, Warnings, Failed} {
		c[t] = byType.WithLabelValues(string(t))
	}
	return c
}

// eventCount is the number of events of one type in a Delivery.
type eventCount struct {
	counter prometheus.Counter
	n       int
	rows    bool // events of this type carry rows
}

// Count counts the events of d and returns how many of them have a row.
func (c Counters) Count(d *Delivery) (rows int) {
	all := d.counts
	if all == nil {
		all = c.countByType(d.Events)
	}
	for _, t := range all {
		t.counter.Add(float64(t.n))
		if t.rows {
			rows += t.n
		}
	}
	return rows
}

// countByType counts events by type.
func (c Counters) countByType(events []Event) []eventCount {
	var all []eventCount
	for i := range events {
		of := c[events[i].Type]
		at := slices.IndexFunc(all, func(t eventCount) bool { return t.counter == of })
		if at < 0 {
			at, all = len(all), append(all, eventCount{counter: of, rows: events[i].IsRow()})
		}
		all[at].n++
	}
	return all
}
