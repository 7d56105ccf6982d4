package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
)

func (s *Server) offsetForLeaderEpochKey() (apiKey, error) {
	return newKey(keySpec{
		name: "OffsetForLeaderEpoch", min: 2, max: 4,
		layout: "v3:i32 (str (i32 v2:i32 i32))",
	}, kmsg.NewPtrOffsetForLeaderEpochRequest, s.serveOffsetForLeaderEpoch)
}

// serveOffsetForLeaderEpoch tells clients where an epoch ended, by which they see whether what they
// read was cut off since. Only a restore does that.
func (s *Server) serveOffsetForLeaderEpoch(
	ctx context.Context, _ *peer, q *kmsg.OffsetForLeaderEpochRequest,
) (kmsg.Response, error) {
	r := kmsg.NewPtrOffsetForLeaderEpochResponse()
	behind := s.catchUp(ctx) // the end of a node that lags would look like a cut
	topics := s.topicsFor(ctx, identity.Consume)
	for i := range q.Topics {
		t := kmsg.NewOffsetForLeaderEpochResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.find(t.Topic)
		for j := range q.Topics[i].Partitions {
			asked := &q.Topics[i].Partitions[j]
			p := kmsg.NewOffsetForLeaderEpochResponseTopicPartition() // of no epoch, at no offset
			p.Partition, p.ErrorCode = asked.Partition, behind
			if code == errcode.TopicAuthorization {
				p.ErrorCode = code
			} else if behind == errcode.None {
				s.epochEnd(found, asked, &p)
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r, nil
}

// epochEnd enters the newest epoch that is not above the one asked for, and its end. It leaves r as
// it is for one of an era that has not begun: the client has read something else.
func (s *Server) epochEnd(
	t *topic, q *kmsg.OffsetForLeaderEpochRequestTopicPartition, r *kmsg.OffsetForLeaderEpochResponseTopicPartition,
) {
	if t == nil || !t.has(q.Partition) {
		r.ErrorCode = errcode.UnknownTopicOrPartition
		return
	}
	now := s.epoch()
	if r.ErrorCode = checkEpoch(q.CurrentLeaderEpoch, now); r.ErrorCode != errcode.None || q.LeaderEpoch < 0 || eraOf(q.LeaderEpoch) > eraOf(now) {
		return
	}
	end, err := s.endOf(t, t.partition(q.Partition), q.LeaderEpoch)
	if err != nil {
		s.o.Logger.Error("kafka: the end of an epoch cannot be found", "topic", t.name, "partition", q.Partition, "error", err)
		r.ErrorCode = errcode.Storage
		return
	}
	r.LeaderEpoch, r.EndOffset = min(q.LeaderEpoch, now), int64(end)
}
