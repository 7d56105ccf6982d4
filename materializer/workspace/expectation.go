package workspace

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/spill"
	"kalamlog.dev/kalam/materializer/storage"
)

// Condition is what an Expectation says of its key. The numbers differ from those of journalOps.
type Condition uint8

// The first three conditions precede a write of the key. They and Exists concern the committed state only
// if the transaction has not written the key before.
const (
	HasVersion Condition = 0x80 + iota // the row has the version in Value, or is absent if that is empty
	HasValue                           // the entry is Value, or is absent if that is empty
	IsBelow                            // the counter is absent or less than Value
	Exists
	IsReplaced // the transaction has written all committed entries that begin with the key
	IsUnique   // in the end, at most one entry begins with the key
)

// Expectation is something that the evaluation has relied on, and that a lock should have preserved.
type Expectation struct {
	Condition
	Table      log.TableID
	Name       storage.PartitionName
	Key, Value []byte
}

// Expect adds e to the journal. It does not retain e.
func (s *Store) Expect(e Expectation) {
	s.journal.Append(s.File, func(dst []byte) []byte {
		dst = binary.AppendUvarint(append(dst, byte(e.Condition)), uint64(e.Table))
		return codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, string(e.Name)), e.Key), e.Value)
	})
}

// ExpectReplaced adds the expectation of a change of t. Events never change, so an append depends only on the
// counter of its stream.
func (s *Store) ExpectReplaced(t *catalog.Table, c *row.Change) {
	switch {
	case t.Kind == catalog.Events && c.Op == row.Inserted:
		_, stream, version := eventstream.Counter(t.ID, c.Key)
		s.Expect(Expectation{IsBelow, t.ID, statekey.Feature(t.ID, 0), stream, version})
	case t.Kind != catalog.Events && t.Kind != catalog.Stream:
		var version []byte
		if c.HasPrevious {
			version = binary.BigEndian.AppendUint64(make([]byte, 0, 8), uint64(c.Previous))
		}
		s.Expect(Expectation{HasVersion, t.ID, t.StatePartition(c.Partition.ID), c.Key, version})
	}
}

// ErrOvertaken reports that an Expectation does not hold.
var ErrOvertaken = problem.New(problem.Serialization, "a row of the transaction was changed while its lock was not in effect; nothing was committed").
	WithHint("run the transaction again")

// Validator checks the expectations of a Store in the order of its journal.
type Validator struct {
	store     *Store
	committed storage.Reader
	changed   map[log.TableID]bool
	written   spill.Map
	err       error
}

// NewValidator returns a Validator for the tables that others have changed. The committed state of the
// expected keys must not change any more.
func (s *Store) NewValidator(committed storage.Reader, changed map[log.TableID]bool) *Validator {
	return &Validator{store: s, committed: committed, changed: changed}
}

// Err returns ErrOvertaken or the first failure.
func (v *Validator) Err() error { return cmp.Or(v.store.File.Err(), v.err) }

// next consumes an expectation. v may be nil.
func (v *Validator) next(d *codec.Decoder) {
	condition, table, name, key, value := Condition(d.Byte()), log.TableID(d.Uint32()), d.Bytes(), d.Bytes(), d.Bytes()
	if v == nil || v.err != nil || !v.changed[table] {
		return
	}
	switch ok, err := v.holds(Expectation{condition, table, storage.PartitionName(name), key, value}); {
	case err != nil:
		v.err = fmt.Errorf("validate a large transaction: %w", err)
	case !ok:
		v.err = ErrOvertaken
	}
}

func (v *Validator) holds(e Expectation) (bool, error) {
	within := storage.Range{Start: e.Key}
	if e.Condition >= IsReplaced {
		within.End = storage.After(e.Key)
		if e.Condition == IsUnique {
			return hasAtMost(1, v.store.Over(v.committed).Scan(e.Name, within), func([]byte) bool { return true })
		}
		return hasAtMost(0, v.committed.Scan(e.Name, within), func(key []byte) bool { return v.store.get(e.Name, key) == nil })
	}
	id := string(e.Name) + " " + string(e.Key)
	if v.written.Get(v.store.File, id) != "" {
		return true, nil
	}
	if e.Condition != Exists {
		v.written.Set(v.store.File, id, "w")
	}
	value, err := v.committed.Value(e.Name, e.Key)
	switch {
	case errors.Is(err, storage.ErrNotFound), errors.Is(err, storage.ErrNoPartition):
		return e.Condition == IsBelow || e.Condition != Exists && len(e.Value) == 0, nil
	case err != nil:
		return false, err
	case e.Condition == HasVersion:
		stored, _, err := row.DecodeStored(value)
		return len(e.Value) > 0 && uint64(stored.Version) == binary.BigEndian.Uint64(e.Value), err
	case e.Condition == IsBelow:
		return bytes.Compare(value, e.Value) < 0, nil
	}
	return e.Condition == Exists || bytes.Equal(value, e.Value), nil
}

// hasAtMost reports whether no more than n of some entries count.
func hasAtMost(n int, entries iter.Seq2[storage.Entry, error], counts func(key []byte) bool) (bool, error) {
	for e, err := range entries {
		if errors.Is(err, storage.ErrNoPartition) {
			break
		}
		if err != nil {
			return false, err
		}
		if !counts(e.Key) {
			continue
		}
		if n--; n < 0 {
			return false, nil
		}
	}
	return true, nil
}
