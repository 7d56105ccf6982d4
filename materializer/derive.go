package materializer

import (
	"bytes"
	"fmt"
	"math"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/rowop"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// This file has the methods of apply.Step with which features read in order and write rows.

// noPlace is the place of a mutation that is not part of the batch, and so was not prefetched.
const noPlace = math.MaxInt

// Mutate implements apply.Step.
func (s *step) Mutate(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	return s.mutateRow(s.entry, t, noPlace, m)
}

// Derive implements apply.Step.
func (s *step) Derive(t *catalog.Table, p log.PartitionID, key, raw []byte, out log.Appender) error {
	return s.derive(t, p, key, raw, false, out)
}

// Retract implements apply.Step.
func (s *step) Retract(t *catalog.Table, p log.PartitionID, key []byte, out log.Appender) error {
	return s.derive(t, p, key, nil, true, out)
}

func (s *step) derive(t *catalog.Table, p log.PartitionID, key, raw []byte, retracted bool, out log.Appender) error {
	m := mutation.Raw{Partition: log.Partition{Table: t.ID, ID: p}, Key: key}
	at, cur, err := s.row(t, noPlace, &m)
	if err != nil || bytes.Equal(cur.Raw, raw) {
		return err
	}
	e := rowop.Effect{Op: row.Inserted, Row: raw, Scratch: true}
	if raw == nil {
		e.Op = row.Deleted
	} else if cur.Exists {
		e.Op = row.Updated
	}
	d := &s.derived
	*d = s.draft(s.entry, t, at, cur, &m, e)
	d.change.Retracted = retracted
	if d.state != nil {
		if !cur.Exists {
			s.keys.Add(at.keys, key)
		}
		s.batch.Put(at.Name, key, d.state)
	} else if !d.stream {
		s.batch.Delete(at.Name, key)
	}
	return s.appendDraft(t, d, out)
}

// appendDraft appends a change to the log, and passes it to the features that watch t.
func (s *step) appendDraft(t *catalog.Table, d *draft, out log.Appender) error {
	s.change = row.AppendChange(s.change[:0], &d.change)
	if got := out.Append(d.part.ID, s.change); got != d.change.Offset {
		return fmt.Errorf("entry %d: the log gave offset %d of table %d, partition %d where the state expects %d",
			s.entry.Index, got, d.part.ID.Table, d.part.ID.ID, d.change.Offset)
	}
	s.extents = s.extents.With(t, d.change.New)
	for _, f := range s.watchersOf(t) {
		if err := f.Write(t, &d.change, out); err != nil {
			return err
		}
	}
	return nil
}

// Ordered implements apply.Step.
func (s *step) Ordered(name storage.PartitionName) *apply.Ordered {
	o := s.ordered[name]
	if o == nil {
		if s.ordered == nil {
			s.ordered = map[storage.PartitionName]*apply.Ordered{}
		}
		var stored storage.Reader = s.storeReader()
		if s == s.m.step {
			stored = s.views.Reader(name, stored)
		}
		o = apply.NewOrdered(stored, name)
		s.ordered[name] = o
	}
	return o
}

// Rows implements apply.Step.
func (s *step) Rows(t *catalog.Table, p log.PartitionID) *apply.Ordered {
	o := apply.NewOrdered(s.storeReader(), t.StatePartition(p))
	if s.preview != nil {
		for at, r := range s.preview.last {
			if at.Partition == (log.Partition{Table: t.ID, ID: p}) {
				o.Set([]byte(at.Key), r.state)
			}
		}
	}
	for key, value := range s.overlay.In(log.Partition{Table: t.ID, ID: p}) {
		o.Set(key, value)
	}
	return o
}

// sortedPart is a partition of rows or of an index, with the writes of the step. These are sorted only
// when a feature reads the partition.
type sortedPart struct {
	entries  *apply.Ordered // nil before the first read
	unsorted []byte         // of an index: the keys and values that entries lacks
	overlaid int            // of rows: the number of the overlay's writes that entries reflects
}

func (s *step) sortedPart(name storage.PartitionName) *sortedPart {
	p := s.sorted[name]
	if p == nil {
		p = new(sortedPart)
		s.sorted[name] = p
	}
	return p
}

// WriteIndex implements apply.Step. It records the writes of every index, because a later entry of the
// step may create the first view that reads it.
func (s *step) WriteIndex(name storage.PartitionName, key, value []byte) {
	if value == nil {
		s.batch.Delete(name, key)
	} else {
		s.batch.Put(name, key, value)
	}
	p := s.sortedPart(name)
	p.unsorted = codec.AppendBytes(codec.AppendBytes(p.unsorted, key), value)
}

// Entries implements apply.Step.
func (s *step) Entries(t *catalog.Table, ix *catalog.Index, id log.PartitionID) *apply.Ordered {
	name := entriesOf(t, ix, id)
	p := s.sortedPart(name)
	if p.entries == nil {
		p.entries = apply.NewOrdered(s.storeReader(), name)
	}
	for ; ix == nil && p.overlaid < len(s.overlay.Writes()); p.overlaid++ {
		if w := &s.overlay.Writes()[p.overlaid]; w.Partition == (log.Partition{Table: t.ID, ID: id}) {
			p.entries.Set(w.Key, w.Value)
		}
	}
	for d := (codec.Decoder{Src: p.unsorted}); len(d.Src) > 0; {
		key, value := d.Bytes(), d.Bytes()
		if len(value) == 0 {
			value = nil
		}
		p.entries.Set(key, value)
	}
	p.unsorted = nil
	return p.entries
}
