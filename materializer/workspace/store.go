package workspace

import (
	"encoding/binary"
	"maps"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/spill"
	"kalamlog.dev/kalam/materializer/storage"
)

// Store holds the changes of one transaction. Its failures are those of its File. It is not safe for
// concurrent use.
type Store struct {
	Version // the newest, without what awaits Flush

	// Sweep is shared by the statements of the transaction.
	Sweep storage.Sweep

	buffered map[storage.PartitionName][]storage.Entry
	chunk    []byte     // has the newest of buffered
	value    []byte     // scratch
	lookups  sync.Mutex // see layer.Values
}

// Open returns an empty Store, which must be closed.
func Open(o spill.Options) (*Store, error) {
	f, err := spill.Create(o)
	if err != nil {
		return nil, err
	}
	return &Store{
		Version:  Version{File: f, indexes: &indexes{options: o}, trees: map[storage.PartitionName]spill.Tree{}, counts: map[log.Partition]int{}},
		buffered: map[storage.PartitionName][]storage.Entry{},
	}, nil
}

// Close frees the disk space. It is idempotent.
func (s *Store) Close() {
	s.File.Close()
	s.DropIndexes()
}

// Memory estimates the bytes that s occupies after Flush.
func (s *Store) Memory() int {
	if s.indexes.file == nil {
		return s.File.Memory()
	}
	return s.File.Memory() + s.indexes.file.Memory()
}

// Record adds a change of a row of t. It does not retain c.
func (s *Store) Record(t *catalog.Table, c *row.Change) {
	key, raw, previous := c.Key, c.New, uint64(0)
	if c.Op == row.Deleted {
		raw = c.Old
	}
	if c.HasPrevious {
		previous = uint64(c.Previous) + 1
	}
	if t.Kind == catalog.Stream {
		key = binary.BigEndian.AppendUint64(nil, uint64(c.Offset))
	}
	s.buffer(t.StatePartition(c.Partition.ID), key, row.AppendStored(s.header(c.Op, previous), c.Offset, c.Timestamp, raw))
	if t.Kind == catalog.Events && c.Op == row.Inserted {
		_, stream, version := eventstream.Counter(t.ID, c.Key)
		s.Set(statekey.Feature(t.ID, 0), stream, version)
	}
	s.counts[c.Partition]++
	if t.ID >= catalog.FirstUserTable {
		s.appendJournal(t, c)
	}
}

// Set writes an entry of a partition that has no rows. A nil value deletes it.
func (s *Store) Set(name storage.PartitionName, key, value []byte) {
	op := row.Inserted
	if value == nil {
		op = row.Deleted
	}
	s.buffer(name, key, append(s.header(op, 0), value...))
}

// header begins a value. previous is 1 more than the version of the replaced row, or 0. The value in
// the format of the state follows; a deleted row keeps its last one.
func (s *Store) header(op row.ChangeOp, previous uint64) []byte {
	return binary.AppendUvarint(append(s.value[:0], byte(op)), previous)
}

func cutHeader(value []byte) (op row.ChangeOp, previous uint64, state []byte) {
	d := codec.Decoder{Src: value}
	op, previous = row.ChangeOp(d.Byte()), d.Uvarint()
	return op, previous, d.Src
}

func (s *Store) buffer(name storage.PartitionName, key, value []byte) {
	chunk, e := storage.Entry{Key: key, Value: value}.CopyTo(s.chunk)
	s.chunk, s.value, s.buffered[name] = chunk, value, append(s.buffered[name], e)
}

// Flush makes the effects of Record and Set readable.
func (s *Store) Flush() {
	for name, entries := range s.buffered {
		t := s.trees[name]
		t.Add(s.File, entries)
		clear(entries)
		s.trees[name], s.buffered[name] = t, entries[:0]
	}
}

// Snapshot returns the current Version, which stays valid until s is restored to an earlier one. It
// must follow Flush.
func (s *Store) Snapshot() *Version {
	s.size = s.File.Pin()
	clear(s.buffered)
	return new(s.clone())
}

// Restore returns to a result of Snapshot, also after a failure.
func (s *Store) Restore(v *Version) {
	s.Version = v.clone()
	s.File.Rewind(v.size)
	s.indexes.rewind(v.journal.End())
	clear(s.buffered)
}

// DropIndexes must be called when definitions are undone, because their IDs will be reused.
func (s *Store) DropIndexes() { s.indexes.drop() }

func (v *Version) clone() Version {
	c := *v
	c.trees, c.counts = maps.Clone(v.trees), maps.Clone(v.counts)
	return c
}
