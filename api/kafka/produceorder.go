package kafka

import (
	"sync"
	"sync/atomic"
)

// produceOrder keeps the batches of a connection in order, although several requests with some are in
// progress at a time: they are checked and compressed side by side, and queued one after the other.
// Used by the goroutine that takes the requests.
type produceOrder struct {
	last   *produceTurn
	memory producerMemory
}

// produceTurn is a request with batches.
type produceTurn struct {
	// closed when the batches of the request before are on their way, and when they have their answers;
	// nil for the first
	queuedBefore, before <-chan struct{}

	queued chan struct{} // closed when all batches are on their way, or have their answers
	done   chan struct{} // closed when all batches have their answers, and those of the requests before
	left   atomic.Int32  // until queued is closed: batches, and 1 until all are announced
}

// next begins the turn of a request.
func (o *produceOrder) next() *produceTurn {
	t := &produceTurn{queued: make(chan struct{}), done: make(chan struct{})}
	t.left.Store(1)
	if o.last != nil {
		t.queuedBefore, t.before = o.last.queued, o.last.done
	}
	o.last = t
	return t
}

// batch announces a batch. The caller calls queued when it is on its way, or has its answer.
func (t *produceTurn) batch() (queued func()) {
	t.left.Add(1)
	return sync.OnceFunc(t.leave)
}

// announced is called when there are no more batches.
func (t *produceTurn) announced() { t.leave() }

func (t *produceTurn) leave() {
	if t.left.Add(-1) == 0 {
		close(t.queued)
	}
}

// waitInLine returns when a batch may be queued: once those of the requests before are.
func (t *produceTurn) waitInLine() {
	if t.queuedBefore != nil {
		<-t.queuedBefore
	}
}

// end is called when all batches have their answers. The turn is done once those before it are: a batch
// may have overtaken one of any of them.
func (t *produceTurn) end() {
	t.waitBefore()
	close(t.done)
}

// waitBefore returns when the requests before have their answers. It reports whether there were any.
func (t *produceTurn) waitBefore() bool {
	if t.before == nil {
		return false
	}
	<-t.before
	return true
}
