package kafka

import (
	"math"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/format/recordbatch"
)

// producerMemory is what a connection has acknowledged to its producer, which lets the server answer
// some requests earlier or more leniently. Safe for concurrent use.
type producerMemory struct {
	arrivals atomic.Int64 // counts the staged batches; see stagedPlace

	mu   sync.Mutex
	next map[topicPartition]nextBatch

	staging    stagingTransaction
	stagedSize rowsSize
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

// stagingTransaction identifies the last transaction that has written to tables.
type stagingTransaction struct {
	producer txn.Producer
	number   uint64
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

// stage adds to the size of the rows that t has staged through the connection, and returns it.
func (m *producerMemory) stage(t *txn.Transaction, size rowsSize) rowsSize {
	m.mu.Lock()
	defer m.mu.Unlock()
	if id := (stagingTransaction{t.Producer(), t.History.Number}); m.staging != id {
		m.staging, m.stagedSize = id, rowsSize{}
	}
	m.stagedSize = m.stagedSize.plus(size)
	return m.stagedSize
}
