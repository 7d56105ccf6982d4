package revision

import (
	"slices"
	"sync"

	"kalamlog.dev/kalam/log"
)

// Order keeps the pipelined writes of a connection in order when they are retried. All its writes in
// flight carry the same revision, so a group that rejects one also rejects those that follow it. They
// are then retried one at a time, before any new write.
//
// The zero value is ready for use, and a nil Order orders nothing. It is safe for concurrent use.
type Order struct {
	mu       sync.Mutex
	left     sync.Cond // on mu: active has shrunk
	active   []Ticket  // ascending
	last     Ticket
	revision log.Index
	retrying bool // one of active was rejected
}

// Ticket is the place of a write in an Order.
type Ticket uint64

// Join adds a write and returns the revision of its first attempt. Until Leave, the write must not
// wait for locks, because later writes may hold them.
func (o *Order) Join(g *Gate) (Ticket, log.Index) {
	if o == nil {
		return 0, g.Applied()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.left.L == nil {
		o.left.L = &o.mu
	}
	for len(o.active) > 0 && (o.retrying || g.isStale(o.revision)) {
		o.left.Wait()
	}
	if len(o.active) == 0 {
		o.revision, o.retrying = g.Applied(), false
	}
	o.last++
	o.active = append(o.active, o.last)
	return o.last, o.revision
}

// AwaitEarlier precedes a retry. It returns when the writes before t have left.
func (o *Order) AwaitEarlier(t Ticket) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.retrying = true
	for o.active[0] != t {
		o.left.Wait()
	}
}

// Leave removes a write that has its final outcome.
func (o *Order) Leave(t Ticket) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	i := slices.Index(o.active, t)
	o.active = slices.Delete(o.active, i, i+1)
	o.left.Broadcast()
}

// Drain returns when no write is in flight.
func (o *Order) Drain() {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.active) > 0 {
		o.left.Wait()
	}
}
