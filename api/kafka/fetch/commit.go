package fetch

import (
	"strconv"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
)

// commitHeader marks the last record that a log entry, or a span of a view, has in a partition. Its
// value is the position at which these changes are complete.
const commitHeader = "kalam.commit"

// passChange removes c from the partition's scan, and returns the headers of its record. It may read
// further changes, which invalidates the bytes of c.
func (f *fetcher) passChange(p *fetchPartition, c *row.Change) (_ []recordbatch.RecordHeader, err error) {
	p.scan.left = p.scan.left[1:]
	commit := c.Index
	if p.topic.Table.HasSpans() {
		if index := c.Index; p.span.To < index {
			if p.span, err = f.s.o.Materializer.FirstSpan(c.Partition.Table, func(s matview.Span) bool { return s.To >= index }); err != nil {
				return nil, err
			}
		}
		if p.span.From <= commit {
			commit = p.span.To
		}
	}
	if c.Offset+1 < p.stable {
		if next, err := p.scan.from(f, c.Partition, c.Offset+1); err != nil || next[0].Index <= commit {
			return nil, err
		}
	}
	h := &f.encoder.headers[0]
	h.Key = commitHeader
	h.Value = strconv.AppendUint(h.Value[:0], uint64(p.topic.Rows.Group()), 10)
	h.Value = strconv.AppendUint(append(h.Value, ':'), uint64(commit), 10)
	return f.encoder.headers[:], nil
}
