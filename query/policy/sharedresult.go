package policy

import (
	"maps"
	"sync"
	"sync/atomic"
	"weak"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// maxSharedBytes limits the memory of the shared results of an Engine.
const maxSharedBytes = 1 << 30

// sharedResult is a recent result of a subquery that reads many rows. All callers with that
// subquery start from it, so the table is read once.
type sharedResult struct {
	turn  chan struct{} // guards found and ends
	found found
	ends  []log.Offset // nil: not read yet
	bytes atomic.Int64
}

// sharedResults finds a sharedResult for as long as a Bound refers to it.
type sharedResults struct {
	mu  sync.Mutex
	all map[subqueryKey]weak.Pointer[sharedResult]
}

func (s *sharedResults) of(q *subquery) *sharedResult {
	key := q.key()
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.all[key].Value()
	if r == nil {
		if s.all == nil {
			s.all = map[subqueryKey]weak.Pointer[sharedResult]{}
		}
		r = &sharedResult{turn: make(chan struct{}, 1)}
		s.all[key] = weak.Make(r)
	}
	return r
}

// room removes the unused results, and returns how much of maxSharedBytes the others leave.
func (s *sharedResults) room() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	room := maxSharedBytes
	maps.DeleteFunc(s.all, func(_ subqueryKey, p weak.Pointer[sharedResult]) bool {
		r := p.Value()
		if r != nil {
			room -= int(r.bytes.Load())
		}
		return r == nil
	})
	return room
}

// readShared determines the whole result of q. ends are those of its table in the view.
func (b *binding) readShared(q *subquery, ends []log.Offset) error {
	if b.changes.Has(q.of) || b.catalog.IsPrivate() {
		return b.scanAll(q)
	}
	if q.shared == nil {
		q.shared = b.results.of(q)
	}
	r := q.shared
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-b.ctx.Done():
		return b.ctx.Err()
	}
	defer func() { r.bytes.Store(int64(r.found.bytes)) }()
	q.found = r.found
	if !b.follow(q, r.ends, ends) {
		if err := b.scanAll(q); err != nil {
			return err
		}
	}
	r.found, r.ends = q.found, ends
	return nil
}

// scanAll reads the whole result of q from the view.
func (b *binding) scanAll(q *subquery) error {
	const step = 1 << 20
	allowed, full := 0, false
	err := b.scan(q, func() bool {
		if q.found.bytes < allowed {
			return false
		}
		unshared := q.found.bytes
		if q.shared != nil { // concurrent scans must count it
			q.shared.bytes.Store(int64(unshared))
			unshared = 0
		}
		full = b.results.room() < unshared && allowed > 0 // a small result is always accepted
		allowed += step
		return full
	})
	if !full {
		return err
	}
	b.forget() // cached results may occupy the memory
	return problem.New(problem.Overloaded, "the results of policy subqueries need more than %d MiB of memory", maxSharedBytes>>20).
		WithHint("select the rows by key, or store the owner in the table itself instead of reading it from %s", q.of.QualifiedName())
}
