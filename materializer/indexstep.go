package materializer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// indexer is the part of a step that keeps indexes.
type indexer struct {
	builds []IndexRange // of the batch at work
	old    []byte
	new    []byte
}

// IndexRange is a part of the rows that existed before their index: those of a partition with keys
// from From to before To.
type IndexRange struct {
	Index     uint32
	Partition log.Partition
	From, To  []byte // To is nil for the last one
	Rows      int64  // in the index of this partition once it is done, about
}

// Mutation returns the mutation that adds the range to its index. It changes no row and may be
// applied again: it adds the rows as they are then.
func (r IndexRange) Mutation() catalog.Mutation {
	task := binary.AppendUvarint(nil, uint64(r.Index))
	task = binary.AppendUvarint(task, uint64(r.Rows))
	if r.To == nil {
		task = append(task, 1)
	} else {
		task = append(append(task, 0), r.To...)
	}
	return catalog.Mutation{Op: catalog.FillIndex, Partition: r.Partition, Schema: 1, Version: catalog.AnyVersion, Key: r.From, Row: task}
}

func indexRangeOf(m *catalog.RawMutation) (IndexRange, error) {
	d := codec.Decoder{Src: m.Row}
	r := IndexRange{Index: d.Uint32(), Rows: int64(d.Uvarint()), Partition: m.Partition, From: m.Key}
	if last := d.Byte(); last == 0 {
		r.To = d.Src
	}
	if d.Bad {
		return r, fmt.Errorf("range of an index: %w", row.ErrDamaged)
	}
	return r, nil
}

// IndexProgress says how far the rows of a partition are in an index.
type IndexProgress struct {
	Done bool
	Next []byte // key of the first row that may be missing
	Rows int64  // about as many are in it
}

func appendProgress(dst []byte, r IndexRange) []byte {
	done := byte(0)
	if r.To == nil {
		done = 1
	}
	return append(binary.AppendUvarint(append(dst, done), uint64(r.Rows)), r.To...)
}

func progressKey(t log.TableID, ix uint32, p log.PartitionID) []byte {
	key := binary.BigEndian.AppendUint32([]byte{statekey.MetaIndex}, uint32(t))
	key = binary.BigEndian.AppendUint32(key, ix)
	return binary.BigEndian.AppendUint16(key, uint16(p))
}

// IndexProgress returns how far an index of t is built in a partition.
func (v *View) IndexProgress(t *catalog.Table, ix *catalog.Index, p log.PartitionID) (IndexProgress, error) {
	raw, err := v.groupOf(log.Partition{Table: t.ID, ID: p}).snapshot.Value(statekey.Meta, progressKey(t.ID, ix.ID, p))
	if errors.Is(err, storage.ErrNotFound) {
		return IndexProgress{}, nil
	}
	if err != nil {
		return IndexProgress{}, fmt.Errorf("read progress of index %s: %w", ix.Name, err)
	}
	d := codec.Decoder{Src: raw}
	out := IndexProgress{Done: d.Byte() != 0, Rows: int64(d.Uvarint())}
	out.Next = d.Src
	if d.Bad {
		return IndexProgress{}, fmt.Errorf("progress of index %s: %w", ix.Name, row.ErrDamaged)
	}
	return out, nil
}

// plan notes a range to be added once the batch is accepted.
func (x *indexer) plan(m *catalog.RawMutation) error {
	r, err := indexRangeOf(m)
	x.builds = append(x.builds, r)
	return err
}

// index moves the entries of a changed row. t is the table before the batch: an index that the
// batch defines gets the row later, with all others.
func (s *step) index(t *catalog.Table, c *row.Change) error {
	for _, ix := range t.IndexPlans() {
		old, _, err := s.entry(&s.indexer.old, t, ix, c.Key, c.Old)
		if err != nil {
			return err
		}
		entry, value, err := s.entry(&s.indexer.new, t, ix, c.Key, c.New)
		if err != nil {
			return err
		}
		if old != nil && entry != nil && bytes.Equal(old, entry) {
			continue
		}
		if old != nil {
			s.batch.Delete(ix.Partitions[c.Partition.ID], old)
		}
		if entry != nil {
			s.batch.Put(ix.Partitions[c.Partition.ID], entry, value)
		}
	}
	return nil
}

// entry returns the entry of a row, nil if there is no row. It lies in buf.
func (s *step) entry(buf *[]byte, t *catalog.Table, ix *catalog.IndexPlan, key, raw []byte) (entry, value []byte, err error) {
	if len(raw) == 0 {
		return nil, nil, nil
	}
	row, err := t.DecodeRow(raw)
	if err != nil {
		return nil, nil, err
	}
	both, split, err := ix.AppendEntry((*buf)[:0], &row, key)
	if err != nil {
		return nil, nil, err
	}
	*buf = both
	return both[:split], both[split:], nil
}

// fillIndexes adds the planned ranges to their indexes.
func (s *step) fillIndexes() error {
	for _, r := range s.indexer.builds {
		t := s.catalog.TableByID(r.Partition.Table)
		if t == nil || int(r.Partition.ID) >= t.Partitions {
			continue
		}
		for _, ix := range t.IndexPlans() {
			if ix.ID != r.Index {
				continue
			}
			if err := s.fillIndex(t, ix, r); err != nil {
				return fmt.Errorf("build index %s of %s: %w", ix.Name, t.QualifiedName(), err)
			}
		}
	}
	return nil
}

// fillIndex adds an entry for each row of the range as it is now: from the overlay if this step has
// written the row, else from the store. Replicas differ in what one step holds, but not in both
// together.
func (s *step) fillIndex(t *catalog.Table, ix *catalog.IndexPlan, r IndexRange) error {
	at, err := s.partOf(t, r.Partition)
	if err != nil {
		return err
	}
	put := func(key, state []byte) error {
		row, _, err := row.DecodeStored(state)
		if err != nil {
			return err
		}
		entry, value, err := s.entry(&s.indexer.new, t, ix, key, row.Raw)
		if err == nil {
			s.batch.Put(ix.Partitions[r.Partition.ID], entry, value)
		}
		return err
	}
	for key, state := range s.overlay.in(r.Partition) {
		if state == nil || bytes.Compare(key, r.From) < 0 || r.To != nil && bytes.Compare(key, r.To) >= 0 {
			continue
		}
		if err := put(key, state); err != nil {
			return err
		}
	}
	if !at.made {
		for e, err := range s.m.backend.Scan(at.name, storage.Range{Start: r.From, End: r.To}) {
			if err != nil {
				return err
			}
			if _, written := s.overlay.lookup(r.Partition, e.Key); written {
				continue
			}
			if err := put(e.Key, e.Value); err != nil {
				return err
			}
		}
	}
	s.batch.Put(statekey.Meta, progressKey(t.ID, ix.ID, r.Partition.ID), appendProgress(nil, r))
	return nil
}

// changeIndexes makes the partitions of the indexes that after has and before has not, and drops
// the others. Either may be nil.
func (s *step) changeIndexes(before, after *catalog.Table) {
	has := func(t *catalog.Table, id uint32) bool {
		if t != nil {
			for _, ix := range t.Indexes {
				if ix.ID == id {
					return true
				}
			}
		}
		return false
	}
	if before != nil && s.m.holds(log.Partition{Table: before.ID}) {
		for _, ix := range before.IndexPlans() {
			if has(after, ix.ID) {
				continue
			}
			for p, name := range ix.Partitions {
				s.batch.DropPartition(name)
				s.batch.Delete(statekey.Meta, progressKey(before.ID, ix.ID, log.PartitionID(p)))
			}
		}
	}
	if after != nil && s.m.holds(log.Partition{Table: after.ID}) {
		for _, ix := range after.IndexPlans() {
			if has(before, ix.ID) {
				continue
			}
			for _, name := range ix.Partitions {
				s.batch.CreatePartition(name)
			}
		}
	}
}
