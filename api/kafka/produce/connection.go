package produce

import (
	"math"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/revision"
)

// Connection keeps the batches of one client connection in order. They are validated and compressed
// concurrently, and queued in sequence. The zero value is ready for use by the goroutine that reads
// the requests.
type Connection struct {
	last   *produceTurn
	memory producerMemory
	order  revision.Order
	late   atomic.Bool
}

// IsLate reports whether a batch without sequence numbers has missed its deadline. All later batches
// are then refused, and the connection must end after their responses. They would otherwise be written
// before the client repeats that batch.
func (c *Connection) IsLate() bool { return c.late.Load() }

var errLate = problem.New(problem.Overloaded, "the server is overloaded, and did not reach the records within the request's timeout").NothingWritten()

// produceTurn is a request with batches.
type produceTurn struct {
	// closed when the batches of the request before are on their way, and when they have their answers;
	// nil for the first
	queuedBefore, before <-chan struct{}

	queued chan struct{} // closed when all batches are on their way, or have their answers
	done   chan struct{} // closed when all batches have their answers, and those of the requests before
	left   atomic.Int32  // until queued is closed: batches, and 1 until all are announced
	late   *atomic.Bool  // of the Connection; nil if the batches are not from one
}

// next begins the turn of a request.
func (c *Connection) next() *produceTurn {
	t := &produceTurn{queued: make(chan struct{}), done: make(chan struct{}), late: &c.late}
	t.left.Store(1)
	if c.last != nil {
		t.queuedBefore, t.before = c.last.queued, c.last.done
	}
	c.last = t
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

// waitInLine returns when a batch may be queued: once those of the requests before are. It fails if
// one of them was late.
func (t *produceTurn) waitInLine() error {
	if t.queuedBefore != nil {
		<-t.queuedBefore
	}
	if t.late != nil && t.late.Load() {
		return errLate
	}
	return nil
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

// producerMemory is what a connection has acknowledged to its producer, which lets the server answer
// some requests earlier or more leniently. Safe for concurrent use.
type producerMemory struct {
	arrivals atomic.Int64 // counts the staged batches; see stagedPlace

	mu   sync.Mutex
	next map[topicPartition]nextBatch
}

// topicPartition identifies a partition by the topic name that the producer used.
type topicPartition struct {
	topic     string
	partition int32
}

// nextBatch is the batch that follows the last acknowledged one of a partition.
type nextBatch struct {
	producer txn.Producer
	sequence int32
}

// maxRememberedPartitions bounds the memory of a connection.
const maxRememberedPartitions = 10_000

// acknowledge records that a batch was written.
func (m *producerMemory) acknowledge(at topicPartition, h *recordbatch.Header) {
	next := nextBatch{producerOf(h), (h.BaseSequence + h.Records) & math.MaxInt32}
	m.mu.Lock()
	defer m.mu.Unlock()
	old, known := m.next[at]
	if known && old.producer == next.producer && (old.sequence-next.sequence)&math.MaxInt32 < math.MaxInt32/2 {
		return // the answer to a later batch was faster
	}
	if m.next == nil || !known && len(m.next) >= maxRememberedPartitions {
		m.next = map[topicPartition]nextBatch{}
	}
	m.next[at] = next
}

// resumes reports whether a batch directly follows one that was acknowledged.
func (m *producerMemory) resumes(at topicPartition, h *recordbatch.Header) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next[at] == nextBatch{producerOf(h), h.BaseSequence}
}
