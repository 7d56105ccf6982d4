package eventstream

import (
	"bytes"
	"errors"
	"math"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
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

// forgotten is a counter that the current batch deletes.
type forgotten struct {
	table  log.TableID
	stream []byte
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
	if errors.Is(err, errNotEmpty) {
		return nil
	}
	f.step.Stage(counters, stream, nil)
	f.forgotten = append(f.forgotten, forgotten{t.ID, stream})
	return err
}

// Rollback implements apply.Feature.
func (f *feature) Rollback() { f.forgotten = nil }

// Accept implements apply.Feature.
func (f *feature) Accept(log.Appender) error {
	for _, c := range f.forgotten {
		f.step.Batch().Delete(statekey.Feature(c.table, 0), c.stream)
	}
	f.forgotten = nil
	return nil
}
