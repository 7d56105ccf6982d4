package materializer

import (
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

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
	for ; ix == nil && p.overlaid < len(s.overlay.writes); p.overlaid++ {
		if w := &s.overlay.writes[p.overlaid]; w.partition == (log.Partition{Table: t.ID, ID: id}) {
			p.entries.Set(w.key, w.value)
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
