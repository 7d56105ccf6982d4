package kafka

import (
	"context"
	"fmt"
	"math"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/logstart"
	"kalamlog.dev/kalam/materializer/row"
)

// inFiles reports whether an offset of a topic is read from data files.
func (s *Server) inFiles(t *topic, partition int32, offset log.Offset) bool {
	return s.o.Archive != nil && !t.made() && offset < s.o.Log.Start(t.partition(partition))
}

// startOfFiles returns the first offset of a table whose log has been trimmed. As in a compacted
// topic, that offset may have no record.
func (s *Server) startOfFiles(t *catalog.Table, at log.Partition) (log.Offset, error) {
	if t.Kind != catalog.Stream {
		return 0, nil
	}
	starts := s.o.Materializer.Catalog().TableByID(catalog.SystemLogStarts)
	values := []expr.Value{expr.IntOf(expr.BigInt, int64(at.Table)), expr.IntOf(expr.Integer, int64(at.ID))}
	key, err := row.EncodeKey(nil, values)
	if err != nil {
		return 0, err
	}
	home, err := starts.PartitionOf(values)
	if err != nil {
		return 0, err
	}
	r, _, err := s.o.Materializer.Row(starts, home, key)
	if err != nil {
		return 0, fmt.Errorf("read system.log_starts: %w", err)
	}
	_, start := logstart.Decode(r.Row)
	return start.Expired, nil
}

// addFromFiles adds the records of one read of data files, which completes the partition's share once
// the response has MinBytes. If all remaining changes before the log have been removed, it skips to the
// log. These batches are neither shared nor read ahead, because their changes can be removed at any time.
func (f *fetcher) addFromFiles(p *fetchPartition, b *rowBatches) (bool, error) {
	at, detail := p.topic.partition(p.request.Partition), archive.NewRows
	if p.topic.changes {
		detail = archive.BothRows
	}
	end := min(f.s.o.Log.Start(at), p.seen)
	files, err := f.s.o.Archive.Table(at.Table)
	if err != nil {
		return false, err
	}
	changes, err := files.Read(f.s.ctx, at.ID, b.next, end, detail, f.room(p))
	if err != nil {
		return false, err
	}
	t, err := f.newest(p)
	if t == nil {
		return false, err
	}
	p.scan, b.shared = partitionScan{}, nil
	for i := range changes {
		b.skipTo(changes[i].Offset)
		if b.sealed() {
			b.key = f.keyOf(t, p, b)
		}
		if added, err := f.addChange(t, p, b, &changes[i]); !added {
			return false, err
		}
	}
	p.full = len(changes) > 0 && f.bytes >= int(f.q.MinBytes)
	if len(changes) == 0 {
		if b.skipTo(end); end == p.seen {
			b.addEmpty(f.epoch)
			f.bytes += recordbatch.HeaderSize
		}
	}
	return true, nil
}

// tableOffsetAt implements offsetAt for a time or timeMax in the topic of a table. It searches the log
// first, because retention moves changes only from there to the files.
func (s *Server) tableOffsetAt(ctx context.Context, t *topic, at log.Partition, millis int64) (offset, timestamp int64, err error) {
	micros := int64(math.MaxInt64)
	if millis == timeMax {
		offset, timestamp, err = s.newest(at)
	} else {
		micros = millis * 1000
		offset, timestamp, err = s.loggedAt(at, micros)
	}
	start := s.o.Log.Start(at)
	if err != nil || !s.inFiles(t, int32(at.ID), 0) || offset > int64(start) || millis == timeMax && offset >= 0 {
		return offset, timestamp, err
	}
	files, err := s.o.Archive.Table(at.Table)
	if err != nil {
		return -1, -1, err
	}
	found, last, err := files.AtTime(ctx, at.ID, start, micros)
	if millis == timeMax {
		found = last
	}
	if found == nil {
		return offset, timestamp, err
	}
	return int64(found.Offset), floorMillis(found.Timestamp), nil
}
