package materializer

import (
	"encoding/binary"
	"errors"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// EndedTransaction is a producer's transaction in one partition of a topic that has ended.
type EndedTransaction struct {
	Producer int64
	First    log.Offset // of its records
	Marker   log.Offset
}

func appendEnded(dst []byte, producer int64, first log.Offset) []byte {
	return binary.AppendUvarint(binary.AppendVarint(dst, producer), uint64(first))
}

// OpenTransactions calls f for the producers that have a transaction open in a partition with batches.
func (m *Materializer) OpenTransactions(p log.Partition, f func(Producer)) error {
	open := map[int64]bool{}
	err := m.topicEntries(p, topicOpen, 0, func(e storage.Entry) (bool, error) {
		open[int64(binary.BigEndian.Uint64(e.Value))] = true
		return true, nil
	})
	if err != nil || len(open) == 0 {
		return err
	}
	return m.Producers(p, func(of Producer) {
		if open[of.ID] && of.InTransaction {
			f(of)
		}
	})
}

// Aborted calls f for the transactions of a partition with batches that were aborted at or behind
// an offset, in the order of their markers.
func (m *Materializer) Aborted(p log.Partition, from log.Offset, f func(EndedTransaction)) error {
	return m.ended(p, topicAborted, from, f)
}

func (m *Materializer) ended(p log.Partition, kind byte, from log.Offset, f func(EndedTransaction)) error {
	return m.topicEntries(p, kind, from, func(e storage.Entry) (bool, error) {
		d := codec.Decoder{Src: e.Value}
		t := EndedTransaction{Producer: d.Varint(), First: log.Offset(d.Uvarint()), Marker: log.Offset(binary.BigEndian.Uint64(e.Key[3:]))}
		if d.Bad {
			return false, row.ErrDamaged
		}
		f(t)
		return true, nil
	})
}

// Held calls f for the batches that a producer's open transaction has in a partition, in order.
func (m *Materializer) Held(p log.Partition, producer int64, f func(log.BatchAt)) error {
	return m.topicEntries(p, topicHeld, log.Offset(producer), func(e storage.Entry) (bool, error) {
		if binary.BigEndian.Uint64(e.Key[3:]) != uint64(producer) {
			return false, nil
		}
		d := codec.Decoder{Src: e.Value}
		b := log.BatchAt{Partition: p.ID, Offset: log.Offset(d.Uvarint()), Count: d.Uint32()}
		if d.Bad {
			return false, row.ErrDamaged
		}
		f(b)
		return true, nil
	})
}

// RowsStart returns where a partition begins in the log.
func (m *Materializer) RowsStart(p log.Partition) (log.Start, error) { return m.groupOf(p).Start(p) }

// Needed returns the first batch of a partition that rows refer to which are kept, if those are that
// became readable with or behind the batch at an offset: a transaction's do with its marker.
func (m *Materializer) Needed(p log.Partition, from log.Offset) (log.Offset, error) {
	stable, err := m.StableEnd(p)
	if err != nil {
		return 0, err
	}
	needed := min(from, stable)
	err = m.ended(p, topicCommitted, from, func(t EndedTransaction) { needed = min(needed, t.First) })
	return needed, err
}

// Forget returns the mutations that take from what t knows of producers what nobody needs any more:
// producers that have been idle since a time (microseconds), and transactions whose markers lie
// before where their partitions begin. There are none if there is little to forget, and up to most
// keys.
func (m *Materializer) Forget(t *catalog.Table, since int64, most int) ([]catalog.Mutation, error) {
	const few = 100
	var all []catalog.Mutation
	partitions := t.Partitions
	if t.Topic != nil {
		partitions = t.Topic.Partitions
	} else if known, err := m.hasProducers(t); !known {
		return nil, err
	}
	for number := range partitions {
		p := t.BatchPartition(int32(number))
		start, err := m.groupOf(p).Start(p)
		if err != nil {
			return nil, err
		}
		row, keys := binary.AppendVarint([]byte{catalog.PublishForget}, since), 0
		add := func(key []byte) bool {
			row = codec.AppendBytes(row, key)
			keys++
			return keys < most
		}
		for _, kind := range []byte{topicAborted, topicCommitted} {
			err = errors.Join(err, m.topicEntries(p, kind, 0, func(e storage.Entry) (bool, error) {
				return log.Offset(binary.BigEndian.Uint64(e.Key[3:])) < start.Offset && add(e.Key), nil
			}))
		}
		err = errors.Join(err, m.topicEntries(p, topicProducer, 0, func(e storage.Entry) (bool, error) {
			state, err := decodeProducer(e.Value)
			return err != nil || state.open || state.used >= since || add(e.Key), err
		}))
		if err != nil {
			return nil, err
		}
		if keys >= few {
			all = append(all, t.PublishMutation(int32(number), row))
		}
	}
	return all, nil
}

// hasProducers reports whether a producer has ever written rows of t, a table of SQL, with numbers.
func (m *Materializer) hasProducers(t *catalog.Table) (bool, error) {
	backend, _, err := m.groupOf(log.Partition{Table: t.ID}).now()
	if err != nil {
		return false, err
	}
	return backend.PartitionExists(statekey.Producers(t.ID))
}
