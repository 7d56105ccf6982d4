package subscribe

import (
	"bytes"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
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

// shareBatch copies the events of b into a Delivery for the given number of subscribers.
func (r *Registry) shareBatch(b *batch, holders int) *Delivery {
	d := &Delivery{Events: slices.Clone(b.events), shared: holders > 1, bytes: len(b.buf)}
	slicePayloads(d.Events, bytes.Clone(b.buf), b.ends)
	d.counts = r.metrics.countByType(d.Events)
	return d
}

// memory returns the approximate size in bytes of d and one encoding of it.
func (d *Delivery) memory() int { return 2*d.bytes + len(d.Events)*eventOverhead }

// eventCount is the number of events of one type in a Delivery.
type eventCount struct {
	counter prometheus.Counter
	n       int
	rows    bool // events of this type carry rows
}
