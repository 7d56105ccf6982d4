package fileset

import (
	"fmt"
	"slices"
	"strconv"
	"unsafe"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/row"
)

// AddRow adds a row of a data file, converted to the newest schema.
func (w *Writer) AddRow(old *Row) error {
	raw, err := row.Encode(nil, old.Schema, old.Values)
	if err != nil {
		return fmt.Errorf("encode offset %d of %s: %w", old.Offset, old.File.Path, err)
	}
	return w.AddEncoded(old.Meta, raw)
}

// AddEncoded adds a row of any schema version.
func (w *Writer) AddEncoded(m datafile.Meta, raw []byte) error {
	current, err := w.plan.table.DecodeRow(raw)
	if err == nil {
		err = w.nextChunk(int64(len(raw)))
	}
	if err != nil {
		return err
	}
	return w.add(w.shard(current, m.Partition), m, current)
}

// AddRecords adds the changes before end of one chunk of the log, and returns their number. It notes
// the offsets that they supersede in s.
func (w *Writer) AddRecords(rs []log.Record, end log.Offset, s *Superseded) (int, error) {
	bytes := int64(0)
	for i := range rs {
		bytes += int64(len(rs[i].Data))
	}
	if err := w.nextChunk(bytes); err != nil {
		return 0, err
	}
	for i := range rs {
		if rs[i].Offset >= end {
			return i, nil
		}
		if err := w.addRecord(&rs[i], s); err != nil {
			return 0, err
		}
	}
	return len(rs), nil
}

func (w *Writer) addRecord(rec *log.Record, s *Superseded) error {
	c, err := row.DecodeChange(*rec)
	if err != nil {
		return fmt.Errorf("decode change: %w", err)
	}
	row, err := w.plan.table.DecodeRow(ImageOf(&c))
	if err != nil {
		return fmt.Errorf("decode change at offset %d of partition %d: %w", c.Offset, c.Partition.ID, err)
	}
	m := MetaOf(&c)
	s.AddChange(&m)
	return w.add(w.shard(row, c.Partition.ID), m, row)
}

// MetaOf returns what a file stores about a change besides its row.
func MetaOf(c *row.Change) datafile.Meta {
	return datafile.Meta{
		Op: c.Op, Partition: c.Partition.ID, Offset: c.Offset, Timestamp: c.Timestamp, Previous: c.Previous, HasPrevious: c.HasPrevious,
	}
}

// ImageOf returns the row that a file stores for a change: for a deletion, the old row.
func ImageOf(c *row.Change) []byte {
	if c.Op == row.Deleted {
		return c.Old
	}
	return c.New
}

// sharder names the shards of rows.
type sharder struct {
	plan *Plan
	key  []byte
}

// shard returns the shard of a row, by its first key column, or by the partition for a stream
// without key. It may be valid until the next call only.
func (r *sharder) shard(row row.Row, p log.PartitionID) string {
	if key := r.plan.table.Schema().Key; len(key) > 0 {
		return r.plan.strategy.ShardKey(r.text(row.Column(key[0])))
	}
	return r.plan.strategy.ShardKey(r.number(int64(p)))
}

// text spells the first column of a key. It is valid until the next call.
func (r *sharder) text(v datum.Value) string {
	switch k := v.Kind(); {
	case k == datum.Text:
		return v.Str()
	case k.IsInteger():
		return r.number(v.Int())
	}
	r.key = datum.AppendTextAs(r.key[:0], v, datum.Type{})
	return unsafe.String(unsafe.SliceData(r.key), len(r.key))
}

// number spells i in a buffer that is used again: one allocation a row less.
func (r *sharder) number(i int64) string {
	r.key = strconv.AppendInt(r.key[:0], i, 10)
	return unsafe.String(unsafe.SliceData(r.key), len(r.key))
}

// Superseded collects the offsets that are no longer current rows.
type Superseded struct {
	sets    map[log.PartitionID]*roaring64.Bitmap
	current log.PartitionID
	waiting []uint64 // of current
}

// supersededWaiting is how many offsets are sorted and added at once: bitmaps take them in order
// much faster.
const supersededWaiting = 1 << 16

// NewSuperseded returns an empty set.
func NewSuperseded() *Superseded {
	return &Superseded{sets: map[log.PartitionID]*roaring64.Bitmap{}, waiting: make([]uint64, 0, supersededWaiting)}
}

// AddChange notes the offsets that a change supersedes.
func (s *Superseded) AddChange(m *datafile.Meta) {
	if m.Op == row.Deleted {
		s.add(m.Partition, m.Offset)
	}
	if m.HasPrevious {
		s.add(m.Partition, m.Previous)
	}
}

// add notes an offset.
func (s *Superseded) add(p log.PartitionID, offset log.Offset) {
	if p != s.current || len(s.waiting) == cap(s.waiting) {
		s.addWaiting()
		s.current = p
	}
	s.waiting = append(s.waiting, uint64(offset))
}

func (s *Superseded) addWaiting() {
	if len(s.waiting) == 0 {
		return
	}
	set := s.sets[s.current]
	if set == nil {
		set = roaring64.New()
		s.sets[s.current] = set
	}
	slices.Sort(s.waiting)
	set.AddMany(s.waiting)
	s.waiting = s.waiting[:0]
}

// Bitmaps returns the offsets.
func (s *Superseded) Bitmaps() map[log.PartitionID]*roaring64.Bitmap {
	s.addWaiting()
	return s.sets
}
