// Package readable tells readers whether a table can be read, and waits until it can: a view may lag
// behind its sources, and a view or a large transaction may be within a span. It only reads the state.
package readable

import (
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/queue"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/tablespan"
)

// State is the newest state of a node. Each method with a table concerns the Raft group of that table.
type State interface {
	Catalog() *catalog.Catalog
	VisibleEnd(p log.Partition) (log.Offset, error)
	Group(table log.TableID) log.GroupID
	// Require fails unless this node serves the group of a table.
	Require(table log.TableID) error
	Backend(table log.TableID) (storage.Backend, error)
	Spans(table log.TableID) *tablespan.Set
}

// Tracker follows the views, queues and spans of a node. It is safe for concurrent use.
type Tracker struct {
	state State
	clock clock.Clock

	others atomic.Pointer[otherNodes] // nil before Connect

	mu      sync.Mutex
	waiting map[log.TableID]chan struct{}
}

// New returns a Tracker for state.
func New(state State, c clock.Clock) *Tracker {
	return &Tracker{state: state, clock: c, waiting: map[log.TableID]chan struct{}{}}
}

// Signal closes the channels that ViewChanged has returned for the tables.
func (r *Tracker) Signal(tables []log.TableID) {
	for _, id := range tables {
		r.mu.Lock()
		if c := r.waiting[id]; c != nil {
			close(c)
			delete(r.waiting, id)
		}
		r.mu.Unlock()
	}
}

// ViewChanged returns a channel that is closed when the definition of a derived table changes, or
// its status does while it is behind. The installation of a snapshot does not close it.
func (r *Tracker) ViewChanged(id log.TableID) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiting[id] == nil {
		r.waiting[id] = make(chan struct{})
	}
	return r.waiting[id]
}

// ViewStatus returns the newest status of a generation of t.
func (r *Tracker) ViewStatus(t *catalog.Table, g *catalog.Generation) (matview.Status, error) {
	backend, err := r.state.Backend(t.ID)
	if err != nil {
		return matview.Status{}, err
	}
	return matview.ReadStatus(apply.NewOrdered(backend, statekey.Feature(t.ID, g.Number)))
}

// HasDueJob reports whether a job of the queue t can be taken at the time now.
func (r *Tracker) HasDueJob(t *catalog.Table, now int64) (bool, error) {
	backend, err := r.state.Backend(t.ID)
	if err != nil {
		return false, err
	}
	return queue.HasDue(backend, t, now)
}

// IsRescheduling reports whether t is a queue whose new number of attempts does not apply to all jobs yet.
func (r *Tracker) IsRescheduling(t *catalog.Table) (bool, error) {
	if !t.IsQueue() || t.Derived.Queue.Revision == 0 {
		return false, nil
	}
	backend, err := r.state.Backend(t.ID)
	if err != nil {
		return false, err
	}
	return queue.IsRescheduling(backend, t)
}
