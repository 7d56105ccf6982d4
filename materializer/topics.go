package materializer

import (
	"cmp"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// RowsStart returns where a partition begins in the log.
func (m *Materializer) RowsStart(p log.Partition) (log.Start, error) {
	start, err := m.groupOf(p).Start(p)
	return start, cmp.Or(m.groupOf(p).require(), err)
}

// Needed returns the first batch of a partition that rows refer to which are kept, if those are that
// became readable with or behind the batch at an offset: a transaction's do with its marker.
func (m *Materializer) Needed(p log.Partition, from log.Offset) (log.Offset, error) {
	stable, err := m.StableEnd(p)
	if err != nil {
		return 0, err
	}
	needed := min(from, stable)
	err = m.kafka.Committed(p, from, func(t kafkastate.EndedTransaction) { needed = min(needed, t.First) })
	return needed, err
}

// Producers calls f for each producer that a batch partition knows.
func (m *Materializer) Producers(p log.Partition, f func(kafkastate.Producer)) error {
	return m.kafka.Producers(p, f)
}

// OpenTransactions calls f for each producer that has an open transaction in a batch partition.
func (m *Materializer) OpenTransactions(p log.Partition, f func(kafkastate.Producer)) error {
	return m.kafka.OpenTransactions(p, f)
}

// Aborted calls f for each transaction in a batch partition that was aborted at or after an offset,
// in the order of their markers.
func (m *Materializer) Aborted(p log.Partition, from log.Offset, f func(kafkastate.EndedTransaction)) error {
	return m.kafka.Aborted(p, from, f)
}

// Held calls f for each batch of a producer's open transaction in a partition, in order.
func (m *Materializer) Held(p log.Partition, producer int64, f func(log.BatchAt)) error {
	return m.kafka.Held(p, producer, f)
}

// Forget returns the mutations that delete t's expired producer state. See kafkastate.Reader.Forget.
func (m *Materializer) Forget(t *catalog.Table, since int64, most int) ([]mutation.Mutation, error) {
	return m.kafka.Forget(t, since, most)
}

// backendOf returns the store that holds p, or an error if it cannot be read at present.
func (m *Materializer) backendOf(p log.Partition) (storage.Backend, error) {
	backend, _, err := m.groupOf(p).now()
	return backend, err
}
