package materializer

import (
	"context"
	"iter"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
)

// maxReservedWait is the longest time that a write waits for a Reservation.
const maxReservedWait = time.Second

// A Check that is skipped on a miss changes nothing. With one of these versions, which no row has,
// it tells all nodes that its row is reserved, or is no longer.
const (
	reserveVersion = math.MaxInt64
	releaseVersion = math.MaxInt64 - 1
)

// Reservation gives one writer precedence on some rows. A batch that expects the version of a row
// is always refused if others change the row all the time. While the row is reserved, other writes
// to it wait before they are proposed, for maxReservedWait at most. A Reservation is not a lock: it
// is not part of the state, and no result depends on it.
type Reservation struct {
	writer    Writer // which does not wait
	all       *reservations
	hold      *hold
	announced []catalog.Address
}

// Reserve returns a Reservation without rows. The caller must release it.
func (w *Writer) Reserve() *Reservation {
	r := &Reservation{writer: *w, all: w.reserved, hold: newHold()}
	r.writer.reserved = new(reservations)
	return r
}

// Writer returns a Writer that waits for no Reservation.
func (r *Reservation) Writer() *Writer { return &r.writer }

// Add reserves rows on this node, unless they are reserved already.
func (r *Reservation) Add(rows iter.Seq[catalog.Address]) {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	for at := range rows {
		r.all.addLocked(r.hold, at)
	}
}

// Announce reserves a row on all nodes, together with those announced before. It takes an entry of
// the log, and lasts for maxReservedWait at most.
func (r *Reservation) Announce(ctx context.Context, at catalog.Address) error {
	if !slices.Contains(r.announced, at) {
		r.announced = append(r.announced, at)
	}
	return r.send(ctx, reserveVersion)
}

// Release lets the waiting writes proceed.
func (r *Reservation) Release(ctx context.Context) {
	r.all.release(r.hold)
	if len(r.announced) > 0 {
		_ = r.send(ctx, releaseVersion) // if this fails, the announcement expires
	}
}

func (r *Reservation) send(ctx context.Context, version int64) error {
	var b catalog.Batch
	for _, at := range r.announced {
		b.Mutations = append(b.Mutations, catalog.Mutation{Op: catalog.Check, Partition: at.Partition, Key: []byte(at.Key), Version: version, Miss: catalog.Skip})
	}
	_, err := r.writer.Write(ctx, &b)
	return err
}

// reservations has the rows that are reserved on a node. The zero value has none.
type reservations struct {
	rows atomic.Int64 // length of holds, read without mu

	mu    sync.RWMutex
	holds map[catalog.Address]*hold
}

// hold has the rows of one Reservation on one node. The mutex of reservations guards it.
type hold struct {
	rows     []catalog.Address // nil once it is released
	released chan struct{}
	expiry   *time.Timer // of an announced one, else nil
}

func newHold() *hold { return &hold{rows: []catalog.Address{}, released: make(chan struct{})} }

func (all *reservations) addLocked(h *hold, at catalog.Address) {
	if all.holds == nil {
		all.holds = map[catalog.Address]*hold{}
	}
	if all.holds[at] == nil {
		all.holds[at], h.rows = h, append(h.rows, at)
		all.rows.Add(1)
	}
}

// release is idempotent.
func (all *reservations) release(h *hold) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.releaseLocked(h)
}

func (all *reservations) releaseLocked(h *hold) {
	if h.rows == nil {
		return
	}
	for _, at := range h.rows {
		delete(all.holds, at)
	}
	if all.rows.Add(-int64(len(h.rows))) == 0 {
		all.holds = nil // a map does not shrink
	}
	h.rows = nil
	close(h.released)
}

// reservationFeature passes announcements on to the reservations of the node. It changes no state.
type reservationFeature struct {
	apply.Base
	all *reservations
}

// Plan implements apply.Feature.
func (f *reservationFeature) Plan(_ *catalog.Table, m *catalog.RawMutation) (*problem.Error, error) {
	f.all.observe(m)
	return nil, nil
}

// observe reserves or releases the row of a Check that is being applied, if that is an
// announcement.
func (all *reservations) observe(m *catalog.RawMutation) {
	if m.Miss != catalog.Skip || m.Version < releaseVersion {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	at := catalog.Address{Partition: m.Partition, Key: string(m.Key)}
	switch known := all.holds[at]; {
	case m.Version == reserveVersion && known == nil:
		h := newHold()
		h.expiry = time.AfterFunc(maxReservedWait, func() { all.release(h) })
		all.addLocked(h, at)
	case m.Version == releaseVersion && known != nil && known.expiry != nil:
		known.expiry.Stop()
		all.releaseLocked(known)
	}
}

// wait waits until the first hold that has a row of the batches is released. It does not wait for a
// second one, so a series of reservations cannot starve a write.
func (all *reservations) wait(ctx context.Context, batches ...*catalog.Batch) {
	if all.rows.Load() == 0 {
		return
	}
	h := all.find(batches)
	if h == nil {
		return
	}
	timer := time.NewTimer(maxReservedWait)
	defer timer.Stop()
	select {
	case <-h.released:
	case <-timer.C:
	case <-ctx.Done():
	}
}

func (all *reservations) find(batches []*catalog.Batch) *hold {
	all.mu.RLock()
	defer all.mu.RUnlock()
	for _, b := range batches {
		for i := range b.Mutations {
			m := &b.Mutations[i]
			if h := all.holds[catalog.Address{Partition: m.Partition, Key: string(m.Key)}]; h != nil {
				return h
			}
		}
	}
	return nil
}
