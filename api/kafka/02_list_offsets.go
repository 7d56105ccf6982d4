package kafka

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

func (s *Server) listOffsetsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "ListOffsets", min: 1, max: 7,
		layout: "i32 v2:i8 (str (i32 v4:i32 i64 v0-0:i32))",
	}, kmsg.NewPtrListOffsetsRequest, s.serveListOffsets)
}

// Times with a meaning of their own.
const (
	timeLatest   = -1
	timeEarliest = -2
	timeMax      = -3
)

func (s *Server) serveListOffsets(ctx context.Context, _ *peer, q *kmsg.ListOffsetsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrListOffsetsResponse()
	behind := s.catchUp(ctx) // the latest offset of a node that lags is none
	topics := s.topicsFor(ctx, identity.Consume)
	for i := range q.Topics {
		t := kmsg.NewListOffsetsResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.find(t.Topic)
		for j := range q.Topics[i].Partitions {
			p := s.listOffset(found, &q.Topics[i].Partitions[j], q.IsolationLevel == readCommitted)
			if code == errcode.TopicAuthorization {
				p.ErrorCode = code
			} else if behind != errcode.None {
				p.ErrorCode = behind
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r, nil
}

func (s *Server) listOffset(t *topic, q *kmsg.ListOffsetsRequestTopicPartition, committed bool) kmsg.ListOffsetsResponseTopicPartition {
	r := kmsg.NewListOffsetsResponseTopicPartition()
	r.Partition = q.Partition
	if t == nil || !t.has(q.Partition) {
		r.ErrorCode = errcode.UnknownTopicOrPartition
		return r
	}
	if r.ErrorCode = checkEpoch(q.CurrentLeaderEpoch, s.epoch()); r.ErrorCode != errcode.None {
		return r
	}
	offset, millis, err := s.offsetAt(t, t.partition(q.Partition), q.Timestamp, committed)
	if err != nil {
		s.o.Logger.Error("kafka: list offsets failed", "topic", t.name, "partition", q.Partition, "error", err)
		r.ErrorCode = errcode.Storage
		return r
	}
	if q.Timestamp < timeMax {
		r.ErrorCode = errcode.UnsupportedVersion
		return r
	}
	if r.Offset, r.Timestamp = offset, millis; offset >= 0 {
		r.LeaderEpoch = s.epoch()
	}
	return r
}

// offsetAt finds the offset for a time in milliseconds, or one of the special times, and the
// timestamp of the record there. Both are -1 if there is none; the timestamp also for the earliest
// and latest offset, as clients expect. The latest one of committed records is where the first
// undecided transaction begins.
func (s *Server) offsetAt(t *topic, at log.Partition, millis int64, committed bool) (offset, timestamp int64, err error) {
	switch {
	case millis == timeLatest && committed && t.made():
		end, err := s.o.Materializer.StableEnd(at)
		return int64(max(end, s.startOf(t, at))), -1, err
	case millis == timeLatest:
		return int64(s.o.Log.End(at)), -1, nil
	case millis == timeEarliest:
		return int64(s.startOf(t, at)), -1, nil
	case (millis == timeMax || millis >= 0) && t.made():
		found, err := s.packedOffsetAt(t, at, millis, committed)
		return found.offset, found.millis, err
	case millis < 0 && millis != timeMax || millis > math.MaxInt64/1000:
		return -1, -1, nil
	}
	return s.tableOffsetAt(s.ctx, t, at, millis)
}

// loggedAt looks up a time in the log of a table.
func (s *Server) loggedAt(at log.Partition, micros int64) (offset, timestamp int64, err error) {
	found, micros, err := s.o.Log.OffsetAtTime(at, micros)
	if err != nil || found >= s.o.Log.End(at) {
		return -1, -1, err
	}
	return int64(found), floorMillis(micros), nil
}

// packedOffsetAt looks up a time, or timeMax, in a topic made by a client. A consumer of committed
// records is not sent into or past an undecided transaction, which it would skip.
func (s *Server) packedOffsetAt(t *topic, at log.Partition, millis int64, committed bool) (found foundTime, err error) {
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

// newest is the last record: timestamps never go back, so none is later.
func (s *Server) newest(at log.Partition) (offset, timestamp int64, err error) {
	end := s.o.Log.End(at)
	if end == s.o.Log.Start(at) {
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
	return int64(end - 1), floorMillis(c.Timestamp), err
}
