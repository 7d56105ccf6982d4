package scan

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
)

// Stream reads all rows of a stream in the order in which they were written. Rows that expire
// during the read are omitted.
type Stream struct {
	source     *streamSource
	query      *compiled.Query
	partitions []forwardReader
}

// Stream returns a reader of the rows that the stream of q has at v.
func (s *Scanner) Stream(v *materializer.View, q *compiled.Query) (*Stream, error) {
	source := newStreamSource(s, v, q.Table.ID)
	ranges, err := source.ranges()
	r := &Stream{source: source, query: q}
	for _, unread := range ranges {
		r.partitions = append(r.partitions, forwardReader{unread: unread})
	}
	return r, err
}

// Read implements Initial.
func (r *Stream) Read(ctx context.Context, b *event.Batch, maxBytes int) (bool, error) {
	return r.Each(ctx, maxBytes, func(row datum.Row, meta event.Metadata) (bool, error) {
		err := r.query.EmitInitialRow(b, row, meta)
		return b.Size() < maxBytes, err
	})
}

// Each calls visit for each row until visit returns false. It returns true after the last row. It
// reads about maxBytes of the log at once.
func (r *Stream) Each(ctx context.Context, maxBytes int, visit func(datum.Row, event.Metadata) (more bool, err error)) (done bool, err error) {
	for looked, more := 0, true; more; looked++ {
		if looked%checkEvery == 0 && admission.Yield(ctx) != nil {
			return false, context.Cause(ctx)
		}
		oldest, err := r.oldest(ctx, maxBytes)
		if oldest == nil || err != nil {
			return err == nil, err
		}
		row, err := oldest.records[0].row(r.query.Table)
		if err != nil {
			return false, err
		}
		if more, err = visit(row, oldest.records[0].metadata()); err != nil {
			return false, err
		}
		oldest.records = oldest.records[1:]
	}
	return false, nil
}

// oldest returns the partition whose next record is the oldest, or nil if all records have been
// read.
func (r *Stream) oldest(ctx context.Context, maxBytes int) (first *forwardReader, err error) {
	for i := range r.partitions {
		p := &r.partitions[i]
		for len(p.records) == 0 && p.unread.start < p.unread.end {
			if p.records, err = r.source.read(ctx, &p.unread, maxBytes); err != nil {
				return nil, err
			}
		}
		if len(p.records) > 0 && (first == nil || p.records[0].before(&first.records[0])) {
			first = p
		}
	}
	return first, nil
}

// forwardReader is the read position of streamRows in one partition.
type forwardReader struct {
	unread  offsetRange
	records []streamRecord // read and not yet used
}

// lastStreamRows reads the newest n matching rows of a stream, oldest first. It searches backward
// and stores only the locations of the rows.
type lastStreamRows struct {
	source     *streamSource
	query      *compiled.Query
	n          int
	partitions []backwardReader
	found      []recordRef // newest first during the search, then oldest first
	searched   bool
}

// recordRef refers to a row of the stream.
type recordRef struct {
	partition log.PartitionID
	offset    log.Offset
}

func newLastStreamRows(source *streamSource, q *compiled.Query, most int) (*lastStreamRows, error) {
	ranges, err := source.ranges()
	n := &lastStreamRows{source: source, query: q, n: most}
	for _, unread := range ranges {
		n.partitions = append(n.partitions, backwardReader{unread: unread, end: unread.end, step: firstStep})
	}
	return n, err
}

func (n *lastStreamRows) Read(ctx context.Context, b *event.Batch, maxBytes int) (bool, error) {
	if !n.searched {
		if err := n.search(ctx, maxBytes); err != nil {
			return false, err
		}
		slices.Reverse(n.found)
		n.searched = true
		for i := range n.partitions {
			n.partitions[i].records = nil
		}
	}
	for ; len(n.found) > 0 && b.Size() < maxBytes; n.found = n.found[1:] {
		if err := n.emit(ctx, b, n.found[0]); err != nil {
			return false, err
		}
	}
	return len(n.found) == 0, nil
}

// emit rereads a row and appends it, unless it has expired since the search.
func (n *lastStreamRows) emit(ctx context.Context, b *event.Batch, at recordRef) (err error) {
	p := &n.partitions[at.partition]
	for len(p.records) > 0 && p.records[0].Offset < at.offset {
		p.records = p.records[1:]
	}
	if len(p.records) == 0 {
		if p.records, err = n.source.read(ctx, &offsetRange{p.unread.partition, at.offset, p.end}, 1); err != nil {
			return err
		}
	}
	if len(p.records) == 0 || p.records[0].Offset != at.offset {
		return nil
	}
	row, err := p.records[0].row(n.query.Table)
	if err != nil {
		return err
	}
	return n.query.EmitInitialRow(b, row, p.records[0].metadata())
}

// search finds the newest matching records.
func (n *lastStreamRows) search(ctx context.Context, maxBytes int) error {
	for looked := 0; len(n.found) < n.n; looked++ {
		if looked%checkEvery == 0 && admission.Yield(ctx) != nil {
			return context.Cause(ctx)
		}
		newest, err := n.newest(ctx, maxBytes)
		if newest == nil || err != nil {
			return err
		}
		row, err := newest.last().row(n.query.Table)
		if err != nil {
			return err
		}
		ok, err := n.query.Match(row)
		if err != nil {
			return err
		}
		if ok {
			n.found = append(n.found, recordRef{partition: newest.unread.partition.ID, offset: newest.last().Offset})
		}
		newest.records = newest.records[:len(newest.records)-1]
	}
	return nil
}

// newest returns the partition whose last record is the newest, or nil if all records have been
// read.
func (n *lastStreamRows) newest(ctx context.Context, maxBytes int) (*backwardReader, error) {
	var last *backwardReader
	for i := range n.partitions {
		p := &n.partitions[i]
		if err := p.fill(ctx, n.source, maxBytes); err != nil {
			return nil, err
		}
		if len(p.records) > 0 && (last == nil || !p.last().before(last.last())) {
			last = p
		}
	}
	return last, nil
}

// backwardReader reads the records of one partition from the last to the first.
type backwardReader struct {
	unread  offsetRange
	end     log.Offset     // of the partition
	records []streamRecord // read and not yet used, in order
	step    log.Offset     // number of records to read next
}

// firstStep is the number of records in the first read. Later reads adapt to the size of the
// records.
const firstStep log.Offset = 16

func (r *backwardReader) last() *streamRecord { return &r.records[len(r.records)-1] }

// fill reads the last unread records if the buffer is empty.
func (r *backwardReader) fill(ctx context.Context, source *streamSource, maxBytes int) error {
	for len(r.records) == 0 && r.unread.start < r.unread.end {
		from := r.unread.end - min(r.unread.end-r.unread.start, r.step)
		var records []streamRecord
		for part := (offsetRange{r.unread.partition, from, r.unread.end}); part.start < part.end; {
			more, err := source.read(ctx, &part, maxBytes)
			if err != nil {
				return err
			}
			records = append(records, more...)
		}
		r.records, r.unread.end = records, from
		bytes := 0
		for i := range records {
			bytes += records[i].size()
		}
		if bytes < source.budget(r.unread.partition, from, maxBytes)/2 {
			r.step *= 2
		} else {
			r.step = max(1, r.step/2)
		}
	}
	return nil
}
