package subscribe

import (
	"context"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// streamRows reads all rows of a stream in the order in which they were written. Rows that expire
// during the read are omitted.
type streamRows struct {
	source     *streamSource
	query      *liveQuery
	partitions []forwardReader
}

func newStreamRows(source *streamSource, q *liveQuery) (*streamRows, error) {
	ranges, err := source.ranges()
	r := &streamRows{source: source, query: q}
	for _, unread := range ranges {
		r.partitions = append(r.partitions, forwardReader{unread: unread})
	}
	return r, err
}

func (r *streamRows) read(ctx context.Context, b *batch, maxBytes int) (bool, error) {
	return r.each(ctx, maxBytes, func(row datum.Row, meta metadata) (bool, error) {
		err := r.query.emitInitialRow(b, row, meta)
		return b.size() < maxBytes, err
	})
}

// each calls visit for each row until visit returns false. It returns true after the last row. It
// reads about maxBytes of the log at once.
func (r *streamRows) each(ctx context.Context, maxBytes int, visit func(datum.Row, metadata) (more bool, err error)) (done bool, err error) {
	for looked, more := 0, true; more; looked++ {
		if looked%checkEvery == 0 && ctx.Err() != nil {
			return false, context.Cause(ctx)
		}
		oldest, err := r.oldest(ctx, maxBytes)
		if oldest == nil || err != nil {
			return err == nil, err
		}
		row, err := oldest.records[0].row(r.query.table)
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
func (r *streamRows) oldest(ctx context.Context, maxBytes int) (first *forwardReader, err error) {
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
