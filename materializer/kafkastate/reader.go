package kafkastate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Reader reads the committed state of producers and transactions. It is safe for concurrent use.
type Reader struct {
	// Backend returns the store of the Raft group that holds a partition.
	Backend func(log.Partition) (storage.Backend, error)
	// Start returns the log start offset of a partition.
	Start func(log.Partition) (log.Start, error)
}

// Exists reports whether r has a storage partition for the producers of a table.
func Exists(r storage.Reader, t log.TableID) bool {
	_, err := r.Value(statekey.Producers(t), []byte{topicProducer})
	return !errors.Is(err, storage.ErrNoPartition)
}

// scan calls f for the entries of one kind in a partition's producer state, starting at an offset.
func (r Reader) scan(p log.Partition, kind byte, from log.Offset, f func(e storage.Entry) (more bool, err error)) error {
	backend, err := r.Backend(p)
	if err != nil {
		return err
	}
	end := offsetKey(kind, p.ID+1, 0)
	for e, err := range backend.Scan(statekey.Producers(p.Table), storage.Range{Start: offsetKey(kind, p.ID, from), End: end}) {
		if errors.Is(err, storage.ErrNoPartition) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the transactions of table %d: %w", p.Table, err)
		}
		if more, err := f(e); err != nil || !more {
			return err
		}
	}
	return nil
}

// Producer is the state of an idempotent producer in one partition.
type Producer struct {
	ID            int64
	Epoch         int16
	LastSequence  int32 // -1 if there is none in this epoch
	Used          int64 // microseconds
	InTransaction bool
	First         log.Offset // first offset of the transaction
	Transaction   uint64     // see mutation.Origin
}

// Producers calls f for each producer that a batch partition knows.
func (r Reader) Producers(p log.Partition, f func(Producer)) error {
	return r.scan(p, topicProducer, 0, func(e storage.Entry) (bool, error) {
		of, err := describeProducer(e)
		if err == nil {
			f(of)
		}
		return true, err
	})
}

func describeProducer(e storage.Entry) (Producer, error) {
	s, err := decodeProducer(e.Value)
	if err != nil {
		return Producer{}, err
	}
	of := Producer{ID: int64(binary.BigEndian.Uint64(e.Key[3:])), Epoch: s.epoch, LastSequence: -1, Used: s.lastUsed, InTransaction: s.open, First: s.first}
	of.Transaction = s.transaction
	if n := len(s.sent); n > 0 {
		of.LastSequence = s.sent[n-1].last
	}
	return of, nil
}

// EndedTransaction is a committed or aborted transaction in one partition of a topic.
type EndedTransaction struct {
	Producer int64
	First    log.Offset // offset of its first record
	Marker   log.Offset
}

func appendEnded(dst []byte, producer int64, first log.Offset) []byte {
	return binary.AppendUvarint(binary.AppendVarint(dst, producer), uint64(first))
}

// OpenTransactions calls f for each producer that has an open transaction in a batch partition.
func (r Reader) OpenTransactions(p log.Partition, f func(Producer)) error {
	var open []uint64
	err := r.scan(p, topicOpen, 0, func(e storage.Entry) (bool, error) {
		open = append(open, binary.BigEndian.Uint64(e.Value))
		return true, nil
	})
	if err != nil {
		return err
	}
	slices.Sort(open)
	for _, id := range slices.Compact(open) {
		err := r.scan(p, topicProducer, log.Offset(id), func(e storage.Entry) (bool, error) {
			of, err := describeProducer(e)
			if err == nil && uint64(of.ID) == id && of.InTransaction {
				f(of)
			}
			return false, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Aborted calls f for each transaction in a batch partition that was aborted at or after an offset,
// in the order of their markers.
func (r Reader) Aborted(p log.Partition, from log.Offset, f func(EndedTransaction)) error {
	return r.ended(p, topicAborted, from, f)
}

// Committed is like Aborted for committed transactions.
func (r Reader) Committed(p log.Partition, from log.Offset, f func(EndedTransaction)) error {
	return r.ended(p, topicCommitted, from, f)
}

func (r Reader) ended(p log.Partition, kind byte, from log.Offset, f func(EndedTransaction)) error {
	return r.scan(p, kind, from, func(e storage.Entry) (bool, error) {
		d := codec.Decoder{Src: e.Value}
		t := EndedTransaction{Producer: d.Varint(), First: log.Offset(d.Uvarint()), Marker: log.Offset(binary.BigEndian.Uint64(e.Key[3:]))}
		if d.Bad {
			return false, row.ErrDamaged
		}
		f(t)
		return true, nil
	})
}

// Held calls f for each batch of a producer's open transaction in a partition, in order.
func (r Reader) Held(p log.Partition, producer int64, f func(log.BatchAt)) error {
	return r.scan(p, topicHeld, log.Offset(producer), func(e storage.Entry) (bool, error) {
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

// Forget returns the mutations that delete t's expired producer state: producers that have been
// idle since the given time in microseconds, and transactions whose markers precede the start of
// their partition. It skips partitions with little to delete. most limits the number of keys in a
// mutation.
func (r Reader) Forget(t *catalog.Table, since int64, most int) ([]mutation.Mutation, error) {
	const few = 100
	var all []mutation.Mutation
	partitions := t.Partitions
	if t.Topic != nil {
		partitions = t.Topic.Partitions
	} else if known, err := r.hasProducers(t); !known {
		return nil, err
	}
	for number := range partitions {
		p := t.BatchPartition(int32(number))
		start, err := r.Start(p)
		if err != nil {
			return nil, err
		}
		row, keys := binary.AppendVarint([]byte{mutation.PublishForget}, since), 0
		add := func(key []byte) bool {
			row = codec.AppendBytes(row, key)
			keys++
			return keys < most
		}
		before := map[byte]log.Offset{topicAborted: start.Offset, topicCommitted: start.Offset}
		if t.Topic.IsTiered() { // consumers of remote segments must still skip aborted records
			before[topicAborted], err = r.Deleted(p)
		}
		for _, kind := range []byte{topicAborted, topicCommitted} {
			err = errors.Join(err, r.scan(p, kind, 0, func(e storage.Entry) (bool, error) {
				return log.Offset(binary.BigEndian.Uint64(e.Key[3:])) < before[kind] && add(e.Key), nil
			}))
		}
		err = errors.Join(err, r.scan(p, topicProducer, 0, func(e storage.Entry) (bool, error) {
			state, err := decodeProducer(e.Value)
			return err != nil || state.open || state.lastUsed >= since || add(e.Key), err
		}))
		if err != nil {
			return nil, err
		}
		if keys >= few {
			all = append(all, kafkarecord.PublishMutation(t, int32(number), row))
		}
	}
	return all, nil
}

// hasProducers reports whether an idempotent producer has ever written to the SQL table t.
func (r Reader) hasProducers(t *catalog.Table) (bool, error) {
	backend, err := r.Backend(log.Partition{Table: t.ID})
	if err != nil {
		return false, err
	}
	return backend.PartitionExists(statekey.Producers(t.ID))
}

// Deleted returns the offset before which the records of a batch partition were deleted.
func (r Reader) Deleted(p log.Partition) (log.Offset, error) {
	backend, err := r.Backend(p)
	if err != nil {
		return 0, err
	}
	raw, err := backend.Value(statekey.Producers(p.Table), offsetKey(topicDeleted, p.ID, 0))
	if errors.Is(err, storage.ErrNotFound) || errors.Is(err, storage.ErrNoPartition) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read where the records of table %d begin: %w", p.Table, err)
	}
	d := codec.Decoder{Src: raw}
	return log.Offset(d.Uvarint()), nil
}

// FirstOpen returns the first offset of the oldest open transaction, or the largest offset if there
// is none.
func (r Reader) FirstOpen(p log.Partition) (log.Offset, error) {
	first := log.Offset(math.MaxUint64)
	err := r.scan(p, topicOpen, 0, func(e storage.Entry) (bool, error) {
		first = log.Offset(binary.BigEndian.Uint64(e.Key[3:]))
		return false, nil
	})
	return first, err
}
