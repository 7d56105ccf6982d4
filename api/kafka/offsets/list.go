package offsets

import (
	"context"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// Times with a meaning of their own.
const (
	timeLatest   = -1
	timeEarliest = -2
	timeMax      = -3
)

// ListOffsets returns the offset for a time in each requested partition.
func (s *Service) ListOffsets(ctx context.Context, q *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	r := kmsg.NewPtrListOffsetsResponse()
	behind := catchUp(ctx, s, q.Topics, func(t kmsg.ListOffsetsRequestTopic) string { return t.Topic }) // a lagging node has a stale end offset
	topics := s.o.Topics.For(ctx, identity.Consume)
	for i := range q.Topics {
		t := kmsg.NewListOffsetsResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.Find(t.Topic)
		for j := range q.Topics[i].Partitions {
			p := s.listOffset(found, &q.Topics[i].Partitions[j], q.IsolationLevel == protocol.ReadCommitted)
			if code == errcode.TopicAuthorization {
				p.ErrorCode = code
			} else if behind != errcode.None {
				p.ErrorCode = behind
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

// catchUp waits until this node has the acknowledged records of the requested topics. The first barrier
// can reveal further topics.
func catchUp[T any](ctx context.Context, s *Service, topics []T, name func(T) string) errcode.Code {
	var done []log.TableID
	for first := true; ; first = false {
		var tables []log.TableID
		for _, asked := range topics {
			if t := s.o.Topics.Current().ByName(name(asked)); t != nil {
				tables = append(tables, t.Table.ID)
			}
		}
		if !first && slices.Equal(tables, done) {
			return errcode.None
		}
		if code := s.o.Node.CatchUp(ctx, tables...); code != errcode.None {
			return code
		}
		done = tables
	}
}

// listOffset serves one partition of ListOffsets. t is nil for an unknown topic, and committed
// excludes open transactions.
func (s *Service) listOffset(t *topic.Topic, q *kmsg.ListOffsetsRequestTopicPartition, committed bool) kmsg.ListOffsetsResponseTopicPartition {
	r := kmsg.NewListOffsetsResponseTopicPartition()
	r.Partition = q.Partition
	if t == nil || !t.Has(q.Partition) {
		r.ErrorCode = errcode.UnknownTopicOrPartition
		return r
	}
	if r.ErrorCode = s.o.Node.CheckRead(t.Table.ID, q.CurrentLeaderEpoch); r.ErrorCode != errcode.None {
		return r
	}
	var offset, millis int64
	r.ErrorCode = s.readServed(t, q.Partition, "an offset", func(at log.Partition) (err error) {
		offset, millis, err = s.AtTime(t, at, q.Timestamp, committed)
		return err
	})
	if r.ErrorCode != errcode.None {
		return r
	}
	if q.Timestamp < timeMax {
		r.ErrorCode = errcode.UnsupportedVersion
		return r
	}
	r.Offset, r.Timestamp = offset, millis
	if offset >= 0 {
		r.LeaderEpoch = s.o.Node.PartitionEpoch(t.Table.ID)
	}
	return r
}

// readServed calls read for a partition that this node serves, and returns the code for the client. It logs
// other errors.
func (s *Service) readServed(t *topic.Topic, partition int32, wanted string, read func(log.Partition) error) errcode.Code {
	switch err := s.o.Node.WhileServed(t.Table.ID, func() error { return read(t.Partition(partition)) }); {
	case node.IsElsewhere(err):
		return errcode.NotLeaderOrFollower
	case err != nil:
		s.o.Logger.Error("kafka: a partition cannot be searched", "for", wanted, "topic", t.Name, "partition", partition, "error", err)
		return errcode.Storage
	}
	return errcode.None
}

// AtTime finds the offset for a time in milliseconds, or one of the special times, and the
// timestamp of the record there. Both are -1 if there is none; the timestamp also for the earliest
// and latest offset, as clients expect. The latest one of committed records is where the first
// undecided transaction begins.
func (s *Service) AtTime(t *topic.Topic, at log.Partition, millis int64, committed bool) (offset, timestamp int64, err error) {
	switch {
	case millis == timeLatest && committed && t.HoldsBatches():
		end, err := s.o.Materializer.StableEnd(at)
		return int64(max(end, s.Start(t, at))), -1, err
	case millis == timeLatest:
		end, err := s.End(t, at)
		return int64(end), -1, err
	case millis == timeEarliest:
		return int64(s.Start(t, at)), -1, nil
	case (millis == timeMax || millis >= 0) && t.HoldsBatches():
		found, err := s.packedOffsetAt(t, at, millis, committed)
		return found.offset, found.millis, err
	case millis < 0 && millis != timeMax || millis > math.MaxInt64/1000:
		return -1, -1, nil
	}
	return s.tableOffsetAt(s.ctx, t, at, millis)
}

// loggedAt looks up a time in the log of a table.
func (s *Service) loggedAt(at log.Partition, end log.Offset, micros int64) (offset, timestamp int64, err error) {
	found, micros, err := s.o.Log.OffsetAtTime(at, micros)
	if err != nil || found >= end {
		return -1, -1, err
	}
	return int64(found), protocol.Millis(micros), nil
}

// newest is the last record: timestamps never go back, so none is later.
func (s *Service) newest(at log.Partition, end log.Offset) (offset, timestamp int64, err error) {
	if end <= s.o.Log.Start(at) {
		return -1, -1, nil
	}
	records, err := s.o.Log.Read(at, end-1, 1)
	if problem.Is(err, problem.Trimmed) { // meanwhile
		return -1, -1, nil
	}
	if err != nil || len(records) == 0 {
		return -1, -1, err
	}
	c, err := row.DecodeChange(records[0])
	return int64(end - 1), protocol.Millis(c.Timestamp), err
}

// tableOffsetAt implements AtTime for a time or timeMax in the topic of a table. It searches the log
// first, because retention moves changes only from there to the files.
func (s *Service) tableOffsetAt(ctx context.Context, t *topic.Topic, at log.Partition, millis int64) (offset, timestamp int64, err error) {
	end, err := s.End(t, at)
	if err != nil {
		return -1, -1, err
	}
	micros := int64(math.MaxInt64)
	if millis == timeMax {
		offset, timestamp, err = s.newest(at, end)
	} else {
		micros = millis * 1000
		offset, timestamp, err = s.loggedAt(at, end, micros)
	}
	start := s.o.Log.Start(at)
	if err != nil || !s.InFiles(t, int32(at.ID), t.Table.FirstOffset) || offset > int64(start) || millis == timeMax && offset >= 0 {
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
	return int64(found.Offset), protocol.Millis(found.Timestamp), nil
}
