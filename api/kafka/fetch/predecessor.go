package fetch

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// This file delivers the changes that a consumer had not read when the primary key of their table
// changed; see catalog.Predecessor.

// stretch is a range of changes in one partition of a predecessor.
type stretch struct {
	partition log.Partition
	from, end log.Offset
	keyed     log.TableID // the table whose key its records have

	// An interim table is partitioned by a key that no consumer knows. Each partition of the topic therefore
	// reads all of its partitions in turn, and adds shift to their offsets so that they ascend.
	interim bool
	shift   log.Offset

	removedAt int64 // the time of its tombstones if it is from formerKeysOf, or else 0
}

// endsCommits reports whether records of s can end a commit. Otherwise the copy follows in the same one.
func (s *stretch) endsCommits() bool { return !s.interim && s.removedAt == 0 }

// stretchesOf returns the changes that precede the table in a partition of its topic, without copied rows.
func stretchesOf(c *catalog.Catalog, of *topic.Topic, number log.PartitionID) (all []stretch) {
	var keyed log.TableID
	t := of.Table
	starts := make([]log.Offset, t.Partitions)
	for _, p := range t.Predecessors {
		if p.Copied == nil {
			continue
		}
		if !p.Interim {
			keyed = p.Table
		}
		next := slices.Max(starts)
		for i, end := range p.Ends {
			s := stretch{partition: log.Partition{Table: p.Table, ID: log.PartitionID(i)}, from: starts[i], end: end, keyed: keyed, interim: p.Interim}
			if s.interim {
				s.shift, next = next-s.from, next+s.end-s.from
			}
			if s.interim || s.partition.ID == number && !p.Loaded {
				all = append(all, s)
			}
		}
		if s, ok := formerKeysOf(c, t, &p, number); ok && !of.Changes {
			all = append(all, s)
		}
		starts = p.Copied
	}
	return all
}

// succession describes a fetchPartition that reads a stretch.
type succession struct {
	stretch
	latest    *topic.Topic
	keyTable  *catalog.Table               // with the ID keyed
	watermark int64                        // of latest
	keys      *catalog.KeyMap              // if interim
	writer    *schemaregistry.RecordWriter // if the topic has a format
}

// openPredecessor directs p to the first stretch with changes from the requested offset on, and reports
// whether there is one. A consumer at offset 0 has read nothing, so it needs only the copy.
func (f *fetcher) openPredecessor(p *fetchPartition) bool {
	t, asked := p.topic, log.Offset(max(0, p.request.FetchOffset))
	if asked == 0 || asked >= t.Table.FirstOffset {
		return false
	}
	for _, s := range stretchesOf(f.s.o.Materializer.Catalog(), t, log.PartitionID(p.request.Partition)) {
		if s.from = max(s.from+s.shift, asked) - s.shift; s.from < s.end && f.openStretch(p, s) {
			return true
		}
	}
	return false
}

// openStretch directs p to s, or sets its error. It returns false if s has nothing for the consumer.
func (f *fetcher) openStretch(p *fetchPartition, s stretch) bool {
	t, c := p.topic, f.s.o.Materializer.Catalog()
	kept, keyed := c.WithEarlier(t.Table), c.DroppedTable(s.keyed)
	i := slices.IndexFunc(kept, func(old *catalog.Table) bool { return old.ID == s.partition.Table })
	if i < 0 || keyed == nil { // the consumer may have missed deletions
		p.code = errcode.OffsetOutOfRange
		return true
	}
	visible, _ := f.s.o.Offsets.End(t, p.source()) // an error recurs when the partition is read
	// A transaction estimates the end. The actual one is final once the copy has a record.
	if actual, err := f.s.o.Materializer.End(s.partition); err == nil && visible > t.Table.FirstOffset {
		s.end = min(s.end, actual)
	}
	if s.from >= s.end {
		return false
	}
	next := &succession{stretch: s, latest: t, keyTable: keyed, watermark: int64(max(visible, t.Table.FirstOffset))}
	if t.Format != "" {
		var err error
		if next.writer, err = f.s.o.Schemas.FormerKeyWriter(f.s.ctx, t.Table, keyed, t.Format); err != nil {
			f.s.o.Logger.Error("kafka: the schema of a former key cannot be read", "topic", t.Name, "error", err)
			p.code = errcode.Storage
			return true
		}
		if next.writer == nil {
			return false
		}
	}
	if s.interim {
		next.keys = catalog.NewKeyMap(c.DroppedTable(s.partition.Table), keyed)
	}
	p.topic, p.succession = t.Earlier(kept[i], keyed), next
	p.request.FetchOffset, p.batch = int64(s.from), newRowBatches(s.from, int64(s.shift), nil)
	return true
}

// source returns the partition of the log that p reads.
func (p *fetchPartition) source() log.Partition {
	if p.succession != nil {
		return p.succession.partition
	}
	return p.topic.Partition(p.request.Partition)
}

// delivers reports whether a change of a stretch has a record in this partition, and gives it its key. The
// copy repeats all rows, so a topic of rows needs only the removals of keys.
func (f *fetcher) delivers(p *fetchPartition, c *row.Change) (bool, error) {
	switch s := p.succession; {
	case s.removedAt != 0:
		return f.toTombstone(p, c)
	case s.interim:
		return p.deliversInterim(c), nil
	default:
		return s.writer == nil || c.Op == row.Deleted, nil
	}
}

func (p *fetchPartition) deliversInterim(c *row.Change) bool {
	s, number := p.succession, log.PartitionID(p.request.Partition)
	before, had := s.keys.Address(c.Old)
	after, has := s.keys.Address(c.New)
	at := cmp.Or(before, after, mutation.Address{Partition: c.Partition})
	c.Key = []byte(at.Key)
	if p.topic.Changes {
		return at.Partition.ID == number
	}
	c.New = nil
	return at.Partition.ID == number && had && (c.Op == row.Deleted || has && after != before)
}

// maxSkipped bounds the changes without a record that one response passes.
const maxSkipped = 1 << 16

// skip passes a change that has no record.
func (p *fetchPartition) skip(b *rowBatches, c *row.Change) {
	if c.Index != 0 { // it is not from a data file
		p.scan.left = p.scan.left[1:]
	}
	b.skipTo(c.Offset + 1)
	p.full = b.next-p.succession.from >= maxSkipped
}

// endStretch completes the share of a partition at the end of its stretch, if it reads one. It moves the
// consumer over skipped changes.
func (f *fetcher) endStretch(p *fetchPartition, b *rowBatches) {
	if p.succession == nil {
		return
	}
	if p.full = p.full || b.next >= p.succession.end; b.size() == 0 && b.next > p.succession.from {
		b.addEmpty(p.epoch)
		f.bytes += b.size()
	}
}

// skipToEmptyCopy moves a consumer to the first offset of a partition in which no record can do so.
func (f *fetcher) skipToEmptyCopy(p *fetchPartition, b *rowBatches) {
	if p.beforeCopy && p.stable == p.topic.Table.FirstOffset && b.size() == 0 {
		b.addEmpty(p.epoch)
		f.bytes += b.size()
	}
}

// requested returns the topic that the client has named.
func (p *fetchPartition) requested() *topic.Topic {
	if p.succession != nil {
		return p.succession.latest
	}
	return p.topic
}

// hasLostPredecessor reports whether p reads a table that is no longer kept. The next request reports that.
func (p *fetchPartition) hasLostPredecessor(c *catalog.Catalog) bool {
	return p.succession != nil && c.StoredTable(p.topic.Table.ID) == nil
}
