package offsets

import (
	"cmp"
	"errors"
	"math"

	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/kafka/topicconfig"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// readBytes is how much is read of the log at a time.
const readBytes = 256 << 10

// The times of a topic's records are their producers', in any order. But none is accepted that lies
// further ahead than the topic's message.timestamp.after.max.ms. So the log, which knows when it got
// a batch, knows from where on a time can be found.

// foundTime is a record's place and time.
type foundTime struct {
	offset, millis int64
}

var (
	notFound = foundTime{-1, -1}
	errFound = errors.New("found")
)

// packedAt returns the first record of a topic made by a client that has a time, or a later one; -1
// if none has.
func (s *Service) packedAt(t *topic.Topic, at log.Partition, millis int64) (foundTime, error) {
	from, err := s.searchFrom(t, at, millis)
	if err != nil {
		return notFound, err
	}
	found := notFound
	err = s.eachLater(at, from, &millis, func(r foundTime) error {
		found = r
		return errFound
	})
	return found, err
}

// packedNewest returns the first record with the latest time; -1 if there is none.
func (s *Service) packedNewest(t *topic.Topic, at log.Partition) (foundTime, error) {
	start, end := s.Start(t, at), s.o.Log.End(at)
	if end == start {
		return notFound, nil
	}
	var last int64
	err := s.eachBatch(at, end-1, func(_ log.Offset, h *recordbatch.Header, _ []byte) error {
		last = h.MaxTimestamp
		return errFound
	})
	if err != nil {
		return notFound, err
	}
	from, err := s.searchFrom(t, at, last)
	if err != nil {
		return notFound, err
	}
	newest, err := s.newestFrom(at, from)
	if err != nil || newest.millis >= last || from <= start {
		return newest, err
	}
	// The last batch is a marker, or has lost records.
	remote, err := s.o.Remote.MaxTime(at)
	if err == nil {
		from, err = s.searchFrom(t, at, max(newest.millis, remote))
	}
	if err != nil {
		return notFound, err
	}
	return s.newestFrom(at, from)
}

func (s *Service) newestFrom(at log.Partition, from log.Offset) (foundTime, error) {
	newest, least := notFound, int64(0)
	err := s.eachLater(at, from, &least, func(r foundTime) error {
		if r.millis > newest.millis {
			newest, least = r, r.millis
		}
		return nil
	})
	return newest, err
}

// eachLater calls f for the records from an offset on whose time is at least *least, which f may
// raise. The offset may lie within a batch.
func (s *Service) eachLater(at log.Partition, from log.Offset, least *int64, f func(foundTime) error) error {
	return s.eachBatch(at, from, func(base log.Offset, h *recordbatch.Header, batch []byte) error {
		if h.Control || h.MaxTimestamp < *least {
			return nil
		}
		return recordbatch.Each(batch, catalog.MaxUnpacked, func(r *recordbatch.Record) error {
			if offset := base + log.Offset(r.Delta); offset >= from && r.Timestamp >= *least {
				return f(foundTime{int64(offset), r.Timestamp})
			}
			return nil
		})
	})
}

// searchFrom returns an offset before which no record has the time or a later one.
func (s *Service) searchFrom(t *topic.Topic, at log.Partition, millis int64) (log.Offset, error) {
	local := s.o.Log.Start(at)
	remote, err := s.o.Remote.SearchFrom(s.ctx, at, millis)
	start := max(s.Start(t, at), remote)
	ahead := topicconfig.Number(t.Table, topicconfig.TimestampAhead)
	if err != nil || start < local || millis <= ahead || ahead > math.MaxInt64/2 {
		return start, err
	}
	found, _, err := s.o.Log.OffsetAtTime(at, min(millis-ahead, math.MaxInt64/1000)*1000)
	return max(found, start), err
}

// eachBatch calls f for the batches of a partition from an offset on, until it returns an error;
// errFound is none.
func (s *Service) eachBatch(at log.Partition, from log.Offset, f func(base log.Offset, h *recordbatch.Header, batch []byte) error) error {
	for from < s.o.Log.End(at) {
		records, err := s.read(at, from, readBytes)
		if problem.Is(err, problem.Trimmed) { // meanwhile
			start, err := s.o.Remote.Start(at, s.o.Log.Start(at))
			if err != nil || start <= from { // the topic was deleted
				return err
			}
			from = start
			continue
		}
		if start := s.o.Log.Start(at); err == nil && len(records) == 0 && from < start { // a repair has given up the rest
			from = start
			continue
		}
		if err != nil || len(records) == 0 {
			return cmp.Or(err, errNoBatch)
		}
		for i := range records {
			h, err := recordbatch.ReadHeader(records[i].Data)
			if err == nil {
				err = f(records[i].Offset, &h, records[i].Data)
			}
			if errors.Is(err, errFound) {
				return nil
			}
			if err != nil {
				return err
			}
			from = records[i].Offset + log.Offset(h.LastDelta) + 1
		}
	}
	return nil
}

var errNoBatch = errors.New("no batch where the log has one")

// packedOffsetAt looks up a time, or timeMax, in a topic made by a client. A consumer of committed
// records is not sent into or past an undecided transaction, which it would skip.
func (s *Service) packedOffsetAt(t *topic.Topic, at log.Partition, millis int64, committed bool) (found foundTime, err error) {
	if millis == timeMax {
		found, err = s.packedNewest(t, at)
	} else {
		found, err = s.packedAt(t, at, millis)
	}
	if err != nil || !committed {
		return found, err
	}
	stable, err := s.o.Materializer.StableEnd(at)
	if found.offset >= int64(stable) {
		return notFound, err
	}
	return found, err
}
