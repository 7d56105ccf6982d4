package materializer

import (
	"context"
	"iter"
	"sync"
	"sync/atomic"
	"time"
)

// maxReservedWait is the longest time that a write waits for a Reservation.
const maxReservedWait = time.Second

// reservations has the rows that are reserved with a Writer and its copies.
type reservations struct {
	rows atomic.Int64 // length of holders, read without mu

	mu      sync.RWMutex
	holders map[Address]*Reservation
}

// Reservation gives one writer precedence on some rows. A batch that expects the version of a row
// is always refused if others change the row all the time. While the row is reserved, the other
// writes of this node to it wait, for maxReservedWait at most. A Reservation is not a lock: it is
// not replicated, and no result depends on it.
type Reservation struct {
	writer   Writer // which does not wait
	all      *reservations
	rows     []Address
	released chan struct{}
}

// Reserve returns a Reservation without rows. The caller must release it.
func (w *Writer) Reserve() *Reservation {
	r := &Reservation{writer: *w, all: w.reserved, released: make(chan struct{})}
	r.writer.reserved = new(reservations)
	return r
}

// Add reserves those of the rows that are not reserved yet.
func (r *Reservation) Add(rows iter.Seq[Address]) {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	if r.all.holders == nil {
		r.all.holders = map[Address]*Reservation{}
	}
	for at := range rows {
		if r.all.holders[at] == nil {
			r.all.holders[at], r.rows = r, append(r.rows, at)
		}
	}
	r.all.rows.Store(int64(len(r.all.holders)))
}

// Writer returns a Writer that waits for no Reservation.
func (r *Reservation) Writer() *Writer { return &r.writer }

// Release lets the waiting writes proceed.
func (r *Reservation) Release() {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	for _, at := range r.rows {
		delete(r.all.holders, at)
	}
	if len(r.all.holders) == 0 {
		r.all.holders = nil // a map does not shrink
	}
	r.all.rows.Store(int64(len(r.all.holders)))
	close(r.released)
}

// wait waits until the first Reservation that has a row of the batches is released. It does not
// wait for a second one, so a series of reservations cannot starve a write.
func (all *reservations) wait(ctx context.Context, batches ...*Batch) {
	if all.rows.Load() == 0 {
		return
	}
	r := all.holder(batches)
	if r == nil {
		return
	}
	timer := time.NewTimer(maxReservedWait)
	defer timer.Stop()
	select {
	case <-r.released:
	case <-timer.C:
	case <-ctx.Done():
	}
}

func (all *reservations) holder(batches []*Batch) *Reservation {
	all.mu.RLock()
	defer all.mu.RUnlock()
	for _, b := range batches {
		for i := range b.Mutations {
			m := &b.Mutations[i]
			if r := all.holders[Address{m.Partition, string(m.Key)}]; r != nil {
				return r
			}
		}
	}
	return nil
}
