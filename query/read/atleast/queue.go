package atleast

import (
	"cmp"
	"slices"
	"sync"
)

// request is one wait for a WAL position.
type request struct {
	lsn    lsn
	answer chan *progress // has room for the only answer
}

// queue has the requests that wait for one subscription. One of them at a time watches the log for all,
// so a change costs one read, and wakes only the requests that it answers. It is safe for concurrent use.
type queue struct {
	watcher chan struct{} // holds an element while a request watches the log

	mu      sync.Mutex
	waiting []*request // sorted by lsn
	visible *progress  // the last one that was not hidden; may be nil
}

func newQueue() *queue { return &queue{watcher: make(chan struct{}, 1)} }

// add returns a new request, which the caller must remove.
func (q *queue) add(l lsn) *request {
	r := &request{l, make(chan *progress, 1)}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = slices.Insert(q.waiting, q.searchLocked(l), r)
	return r
}

func (q *queue) remove(r *request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := q.searchLocked(r.lsn); i < len(q.waiting) && q.waiting[i].lsn == r.lsn; i++ {
		if q.waiting[i] == r {
			q.waiting = slices.Delete(q.waiting, i, i+1)
			return
		}
	}
}

func (q *queue) searchLocked(l lsn) int {
	i, _ := slices.BinarySearchFunc(q.waiting, l, func(r *request, l lsn) int { return cmp.Compare(r.lsn, l) })
	return i
}

// publish answers the requests whose wait p ends. During a large transaction, an earlier state still
// answers those that do not need that transaction.
func (q *queue) publish(p *progress) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !p.hidden {
		q.visible = p
	} else if q.visible != nil && q.visible.epoch == p.epoch && !q.visible.isStuck() && !p.pending {
		p = q.visible
	}
	n := 0
	for ; n < len(q.waiting) && p.answers(q.waiting[n].lsn); n++ {
		q.waiting[n].answer <- p
	}
	q.waiting = slices.Delete(q.waiting, 0, n)
}
