package subscribe

import (
	"context"
	"maps"
	"slices"
	"sync"

	"kalamlog.dev/kalam/materializer/catalog"
)

// store writes the SQL text, options and position of each open subscription to the table
// system.live_queries. It writes in the background, so neither Subscribe nor Next waits for it. It
// also watches the table, and ends subscriptions whose row was deleted.
type store struct {
	registry *Registry
	table    *catalog.Table
	wake     chan struct{} // some row is dirty; capacity 1
	cancel   context.CancelFunc
	running  sync.WaitGroup
	closing  sync.Once

	mu struct {
		sync.Mutex
		closed   bool
		dirty    map[string]bool          // rows to write, by id
		ended    map[string]*Subscription // ended named subscriptions with an unwritten position
		removed  map[string]bool          // rows to remove, by id
		versions map[string]int64         // of rows that this node has written or read
	}
}

func newStore(r *Registry) *store {
	s := &store{registry: r, wake: make(chan struct{}, 1)}
	s.table = r.options.Materializer.Catalog().TableByID(catalog.SystemLiveQueries)
	s.mu.dirty, s.mu.removed = map[string]bool{}, map[string]bool{}
	s.mu.versions, s.mu.ended = map[string]int64{}, map[string]*Subscription{}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	from := r.options.Log.Position()
	s.running.Go(func() { s.run(ctx) })
	s.running.Go(func() { s.watch(ctx, from) })
	return s
}

// markDirty schedules a write of the row of id. It does nothing if s is nil.
func (s *store) markDirty(id string) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return
	}
	s.mu.dirty[id] = true
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// subscriptionEnded removes the row of sub or, if sub has a name, writes its last position.
func (s *store) subscriptionEnded(sub *Subscription) {
	if s == nil {
		return
	}
	s.mu.Lock()
	if sub.request.Name != "" {
		s.mu.ended[sub.id] = sub
	} else {
		s.mu.removed[sub.id] = true
	}
	s.mu.Unlock()
	sub.markDirty()
}

// latest returns the subscription whose row has the given ID: the open one, or else a named one
// that has ended. It returns nil if there is none.
func (s *store) latest(id string) *Subscription {
	if sub := s.registry.find(id); sub != nil {
		return sub
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.ended[id]
}

// takeDirty returns the ids of the dirty rows in order, and marks them as clean.
func (s *store) takeDirty() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := slices.Sorted(maps.Keys(s.mu.dirty))
	clear(s.mu.dirty)
	return ids
}

func (s *store) isRemoved(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.removed[id]
}

// setVersion records the version of a row that this node has written or read.
func (s *store) setVersion(id string, version int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.versions[id] = version
}

func (s *store) deleteVersion(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.versions, id)
}

func (s *store) version(id string) (int64, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, ok := s.mu.versions[id]
	return v, ok
}

// close writes the last positions and stops the store. The rows of open subscriptions are kept, so
// that they can be resumed. A second call waits for the first one.
func (s *store) close() {
	if s == nil {
		return
	}
	s.closing.Do(func() {
		s.cancel()
		s.running.Wait()
		s.mu.Lock()
		s.mu.closed = true
		s.mu.Unlock()
		ctx, cancel := context.WithTimeout(context.Background(), s.registry.options.StoreTimeout)
		defer cancel()
		s.writeDirty(ctx)
	})
}

// Columns of system.live_queries.
const (
	columnID = iota
	columnSQL
	columnOptions
	columnOwner
	columnPosition
	columnCreated
	columnDelivered
)
