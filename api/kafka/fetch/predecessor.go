package fetch

import (
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// This file delivers the changes that a consumer had not read when the primary key of their table
// changed; see catalog.Predecessor.

// succession describes a fetchPartition that reads a predecessor.
type succession struct {
	latest    *topic.Topic
	watermark int64      // of latest, as clients see it
	end       log.Offset // of the predecessor; further offsets belong to its successor
}

// openPredecessor directs p to the oldest kept predecessor with changes from the requested offset on,
// and reports whether there is one. A consumer at offset 0 has read nothing, so it needs only the copy.
func (f *fetcher) openPredecessor(p *fetchPartition) bool {
	t, number, shown := p.topic, p.request.Partition, p.request.FetchOffset
	if shown <= 0 || shown >= t.Shown(0) || t.Format != "" { // the subject of the keys describes only the new key
		return false
	}
	visible, _ := f.s.o.Offsets.End(t, t.Partition(number)) // an error recurs when the partition is read
	c := f.s.o.Materializer.Catalog()
	for next, old := t, t.Earlier(c); old != nil; next, old = old, old.Earlier(c) {
		from := log.Offset(old.Stored(shown))
		if copied := old.Table.Predecessor().Copied; copied != nil { // the last copy repeats these rows
			from = max(from, copied[number])
		}
		end := next.Table.Predecessor().End(log.PartitionID(number))
		// A transaction estimates the end. The actual one is final once the copy has a record.
		if actual, err := f.s.o.Materializer.End(old.Partition(number)); err == nil && visible > 0 {
			end = min(end, actual)
		}
		if from < end {
			p.topic, p.request.FetchOffset, p.batch = old, int64(from), newRowBatches(from, old.Shown(0), nil)
			p.succession = &succession{latest: t, watermark: t.Shown(int64(visible)), end: end}
		}
	}
	return p.succession != nil
}

// skipToEmptyCopy moves a consumer to the base offset of a partition in which no record can do so.
func (f *fetcher) skipToEmptyCopy(p *fetchPartition, b *rowBatches) {
	if p.beforeCopy && p.stable == 0 && b.size() == 0 {
		b.addEmpty(f.epoch)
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

// hasLostPredecessor reports whether p reads a table that is no longer kept. The next request skips it.
func (p *fetchPartition) hasLostPredecessor(c *catalog.Catalog) bool {
	return p.succession != nil && c.StoredTable(p.topic.Table.ID) == nil
}
