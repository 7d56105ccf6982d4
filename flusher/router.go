package flusher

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

// router decodes changes and sends each to the file of its shard.
type router struct {
	sharder
	files      *fileSet
	superseded *superseded
}

// records routes those of rs, one chunk of the log, that lie before end and returns how many.
func (r *router) records(rs []log.Record, end log.Offset) (int, error) {
	bytes := int64(0)
	for i := range rs {
		bytes += int64(len(rs[i].Data))
	}
	if err := r.files.nextChunk(bytes); err != nil {
		return 0, err
	}
	for i := range rs {
		if rs[i].Offset >= end {
			return i, nil
		}
		if err := r.record(&rs[i]); err != nil {
			return 0, err
		}
	}
	return len(rs), nil
}

func (r *router) record(rec *log.Record) error {
	c, err := row.DecodeChange(*rec)
	if err != nil {
		return fmt.Errorf("decode change: %w", err)
	}
	row, err := r.plan.table.DecodeRow(imageOf(&c))
	if err != nil {
		return fmt.Errorf("decode change at offset %d of partition %d: %w", c.Offset, c.Partition.ID, err)
	}
	m := metaOf(&c)
	r.superseded.addChange(&m)
	return r.files.add(r.shard(row, c.Partition.ID), m, row)
}

func metaOf(c *row.Change) datafile.Meta {
	return datafile.Meta{
		Op: c.Op, Partition: c.Partition.ID, Offset: c.Offset, Timestamp: c.Timestamp, Previous: c.Previous, HasPrevious: c.HasPrevious,
	}
}

// imageOf returns the row that a file has of a change: of a deleted one that which was.
func imageOf(c *row.Change) []byte {
	if c.Op == row.Deleted {
		return c.Old
	}
	return c.New
}

// sharder names the shards of rows.
type sharder struct {
	plan *plan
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
	return v.String()
}

// number spells i in a buffer that is used again: one allocation a row less.
func (r *sharder) number(i int64) string {
	r.key = strconv.AppendInt(r.key[:0], i, 10)
	return unsafe.String(unsafe.SliceData(r.key), len(r.key))
}

// superseded collects the offsets that are no current rows any more.
type superseded struct {
	sets    map[log.PartitionID]*roaring64.Bitmap
	current log.PartitionID
	waiting []uint64 // of current
}

// supersededWaiting is how many offsets are sorted and added at once: bitmaps take them in order
// much faster.
const supersededWaiting = 1 << 16

func newSuperseded() *superseded {
	return &superseded{sets: map[log.PartitionID]*roaring64.Bitmap{}, waiting: make([]uint64, 0, supersededWaiting)}
}

// addChange notes the offsets that a change supersedes.
func (s *superseded) addChange(m *datafile.Meta) {
	if m.Op == row.Deleted {
		s.add(m.Partition, m.Offset)
	}
	if m.HasPrevious {
		s.add(m.Partition, m.Previous)
	}
}

// add notes an offset. Partitions come one after the other, with endPartition between.
func (s *superseded) add(p log.PartitionID, offset log.Offset) {
	s.current = p
	if s.waiting = append(s.waiting, uint64(offset)); len(s.waiting) == cap(s.waiting) {
		s.endPartition()
	}
}

func (s *superseded) endPartition() {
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

func (s *superseded) bitmaps() map[log.PartitionID]*roaring64.Bitmap {
	s.endPartition()
	return s.sets
}
