package eventstream

import (
	"bytes"
	"errors"
	"math"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// forgetVersion marks the Check of Forget. No row has it, and earlier releases used the two above it.
const forgetVersion = math.MaxInt64 - 2

// Forget returns a mutation that deletes the counter of an event's stream if the stream is empty. The
// counter holds the key of the stream. It requires feature.Lake, and a batch without inserts.
func Forget(p log.Partition, event []byte) mutation.Mutation {
	return mutation.Mutation{Op: mutation.Check, Partition: p, Key: event, Version: forgetVersion, Miss: mutation.Skip}
}

var errNotEmpty = errors.New("the stream has events")

func (f *feature) forget(t *catalog.Table, m *mutation.Raw) error {
	rows, err := f.step.Partition(t, m.Partition)
	if err != nil {
		return err
	}
	counters, err := countersOf(f.step, t)
	if err != nil {
		return err
	}
	_, stream, _ := Counter(t.ID, bytes.Clone(m.Key))
	err = f.step.Scan(rows, storage.Range{Start: stream, End: storage.After(stream)}, func(_, _ []byte) error { return errNotEmpty })
	if err == nil && t.Evicts {
		err = f.checkNoneEvicted(t, withPartition(m.Partition.ID, stream))
	}
	if errors.Is(err, errNotEmpty) {
		return nil
	}
	f.set(counters, stream, nil)
	return err
}

// checkNoneEvicted returns errNotEmpty if the key of a block has a prefix.
func (f *feature) checkNoneEvicted(t *catalog.Table, prefix []byte) error {
	blocks, err := blocksOf(f.step, t)
	if err != nil {
		return err
	}
	return f.step.Scan(blocks, storage.Range{Start: prefix, End: storage.After(prefix)}, func(_, _ []byte) error { return errNotEmpty })
}

// Rollback implements apply.Feature.
func (f *feature) Rollback() { f.writes = nil }

// Accept implements apply.Feature.
func (f *feature) Accept(log.Appender) error {
	for _, w := range f.writes {
		if w.value == nil {
			f.step.Batch().Delete(w.partition, w.key)
		} else {
			f.step.Batch().Put(w.partition, w.key, w.value)
		}
	}
	f.writes = nil
	return nil
}
