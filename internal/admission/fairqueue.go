package admission

import (
	"container/heap"
	"maps"
	"slices"
)

// waiter is a request in a fairQueue.
type waiter struct {
	user       user
	connection Connection
	units      int64
	precedes   bool          // it is served before the other waiters of its user
	admitted   chan struct{} // closed when it has its units
}

// precedence is the connection in whose turn the waiters with precedes are served.
const precedence = ^Connection(0)

// fairQueue orders waiters by weighted fair queuing, first among users and then among the connections
// of a user. The waiters of one connection keep their order. The zero value is empty.
type fairQueue struct {
	users schedule[user, schedule[Connection, []*waiter]]
}

func (q *fairQueue) isEmpty() bool { return len(q.users.waiting) == 0 }

func (q *fairQueue) has(u user) bool {
	f := q.users.flows[u]
	return f != nil && f.next > 0
}

// first returns the waiter whose turn it is. The queue must not be empty.
func (q *fairQueue) first() *waiter { return q.users.first().content.first().content[0] }

func (q *fairQueue) push(w *waiter) {
	u := q.users.flow(w.user)
	c := u.content.flow(w.connection)
	c.content = append(c.content, w)
	q.reschedule(u, c)
}

// remove takes w out of the queue. If it was served, its user and connection are charged for it.
func (q *fairQueue) remove(w *waiter, served bool) {
	u := q.users.flow(w.user)
	c := u.content.flow(w.connection)
	i := slices.Index(c.content, w)
	c.content = slices.Delete(c.content, i, i+1)
	if served {
		u.content.charge(c)
		q.users.charge(u)
	}
	q.reschedule(u, c)
}

func (q *fairQueue) reschedule(u *flow[schedule[Connection, []*waiter]], c *flow[[]*waiter]) {
	var next int64
	if len(c.content) > 0 {
		next = max(c.content[0].units, 1)
	}
	c.precedes = next > 0 && c.content[0].precedes
	u.content.setNext(c, next)
	if len(u.content.waiting) > 0 {
		next = u.content.first().next
	}
	q.users.setNext(u, next)
}

// schedule orders flows by the virtual time at which their next request would be complete if all
// flows were served at the same rate. A small request therefore precedes the large ones of other
// flows, but cannot starve them.
type schedule[K comparable, T any] struct {
	now      float64
	flows    map[K]*flow[T] // including idle ones that may have been served ahead of now
	waiting  flowHeap[T]
	arrivals uint64
	kept     int // the number of flows after idle ones were last removed
}

type flow[T any] struct {
	content  T
	precedes bool    // it is served first, and does not advance the virtual time
	start    float64 // virtual time at which its next request starts
	next     int64   // units of that request; 0: the flow is idle
	arrival  uint64  // breaks ties
	index    int     // in the heap
}

func (f *flow[T]) finish() float64 { return f.start + float64(f.next) }

func (s *schedule[K, T]) first() *flow[T] { return s.waiting[0] }

func (s *schedule[K, T]) flow(key K) *flow[T] {
	if f := s.flows[key]; f != nil {
		return f
	}
	if s.flows == nil {
		s.flows = map[K]*flow[T]{}
	}
	if len(s.flows) > 2*s.kept+minFlows {
		s.forgetIdle()
	}
	f := &flow[T]{}
	s.flows[key] = f
	return f
}

// minFlows is the number of flows below which idle ones are not removed.
const minFlows = 256

// forgetIdle bounds the memory. A forgotten flow gains at most the time of its last request.
func (s *schedule[K, T]) forgetIdle() {
	maps.DeleteFunc(s.flows, func(_ K, f *flow[T]) bool { return f.next == 0 })
	s.kept = len(s.flows)
}

// setNext sets the units of a flow's next request, or 0 if it has none.
func (s *schedule[K, T]) setNext(f *flow[T], units int64) {
	wasIdle := f.next == 0
	f.next = units
	switch {
	case wasIdle && units > 0:
		s.arrivals++
		f.start, f.arrival = max(f.start, s.now), s.arrivals
		heap.Push(&s.waiting, f)
	case units > 0:
		heap.Fix(&s.waiting, f.index)
	case !wasIdle:
		heap.Remove(&s.waiting, f.index)
	}
}

// charge records that the next request of f was served. setNext must follow.
//
// The virtual time advances at half of the estimated rate. If it ran ahead, it would reach the finish
// times of the waiting flows, and a new request would wait for a whole round of them.
func (s *schedule[K, T]) charge(f *flow[T]) {
	if f.precedes {
		return
	}
	shared := s.now + float64(f.next)/float64(2*len(s.waiting))
	s.now = max(s.now, f.start, min(shared, f.finish()))
	f.start = f.finish()
}

// flowHeap implements heap.Interface.
type flowHeap[T any] []*flow[T]

func (h flowHeap[T]) Len() int { return len(h) }

func (h flowHeap[T]) Less(i, j int) bool {
	if h[i].precedes != h[j].precedes {
		return h[i].precedes
	}
	a, b := h[i].finish(), h[j].finish()
	return a < b || a == b && h[i].arrival < h[j].arrival
}

func (h flowHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *flowHeap[T]) Push(x any) {
	f, _ := x.(*flow[T])
	f.index = len(*h)
	*h = append(*h, f)
}

func (h *flowHeap[T]) Pop() any {
	last := len(*h) - 1
	f := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return f
}
