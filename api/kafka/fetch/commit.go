package fetch

import (
	"strconv"
	"time"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
)

// commitHeader marks the last record that a log entry or a span has in a partition. Its
// value is the position at which these changes are complete or, in data files, the time.
const commitHeader = "kalam.commit"

// passChange removes c from the partition's scan, and returns the headers of its record. It may read
// further changes, which invalidates the bytes of c.
func (f *fetcher) passChange(p *fetchPartition, c *row.Change) (_ []recordbatch.RecordHeader, err error) {
	p.scan.left = p.scan.left[1:]
	if p.succession != nil && !p.succession.endsCommits() {
		return nil, nil
	}
	commit := c.Index
	if index := c.Index; p.span.To < index {
		if p.span, err = f.s.o.Materializer.Readiness().FirstSpan(c.Partition.Table, func(s matview.Span) bool { return s.To >= index }); err != nil {
			return nil, err
		}
	}
	if p.span.From <= commit {
		commit = p.span.To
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

// commitTimes returns the time of the commit that each change of a data file ends, or 0. Files do not
// record entries, but all changes of an entry have its timestamp.
func (f *fetcher) commitTimes(p *fetchPartition, files *archive.Table, changes []row.Change) ([]int64, error) {
	if len(changes) == 0 {
		return nil, nil
	}
	at := p.source()
	following, err := files.Read(f.s.ctx, at.ID, changes[len(changes)-1].Offset+1, p.stable, archive.Timestamps, 1)
	commits := make([]int64, len(changes))
	for i := 0; i < len(changes) && err == nil; i++ {
		now, next := changes[i].Timestamp, changes[i+1:]
		if len(next) == 0 {
			next = following
		}
		if len(next) > 0 && next[0].Timestamp == now {
			continue
		}
		commits[i], err = f.completedAt(p, now)
		if len(next) > 0 && now < next[0].Timestamp && next[0].Timestamp <= commits[i] {
			commits[i] = 0
		}
	}
	return commits, err
}

// completedAt returns the time at which all spans that include a time have ended.
func (f *fetcher) completedAt(p *fetchPartition, at int64) (int64, error) {
	for f.s.o.Materializer.Readiness().HasSpans(p.topic.Table) { // a span can begin at the time at which another has ended
		s, err := f.s.o.Materializer.Readiness().FirstSpan(p.topic.Table.ID, func(s matview.Span) bool { return s.IsOpen() || f.s.o.Log.Corrected(s.Ended) > at })
		if err != nil || s.IsOpen() || s.Began > at {
			return at, err
		}
		at = f.s.o.Log.Corrected(s.Ended)
	}
	return at, nil
}

func (f *fetcher) timeHeader(micros int64) []recordbatch.RecordHeader {
	h := &f.encoder.headers[0]
	h.Key, h.Value = commitHeader, time.UnixMicro(micros).UTC().AppendFormat(h.Value[:0], "2006-01-02T15:04:05.000000Z")
	return f.encoder.headers[:]
}
