package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/identity"
)

func (s *Server) offsetDeleteKey() (apiKey, error) {
	return newKey(keySpec{
		name: "OffsetDelete", min: 0, max: 0,
		layout: "str (str (i32))",
	}, kmsg.NewPtrOffsetDeleteRequest, s.serveOffsetDelete)
}

// serveOffsetDelete forgets a group's offsets in topics that no member subscribes to.
func (s *Server) serveOffsetDelete(ctx context.Context, _ *peer, q *kmsg.OffsetDeleteRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrOffsetDeleteResponse()
	stored, code := s.currentOffsets(ctx, q.Group, false)
	if code == errcode.None {
		code = s.expireConsumers(ctx, q.Group)
	}
	if code == errcode.None && len(stored) == 0 && !s.groups.occupied(q.Group) {
		code = errcode.GroupIDNotFound
	}
	if r.ErrorCode = code; code != errcode.None {
		return r, nil
	}
	topics := s.topicsFor(ctx, identity.Consume)
	removed := make(map[topicPartition]struct{})
	for i := range q.Topics {
		t := kmsg.NewOffsetDeleteResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.find(t.Topic)
		if code == errcode.None && s.groups.subscribes(q.Group, func(name string) bool { return topics.canonical(name) == found.name }) {
			code = errcode.GroupSubscribedToTopic
		}
		for _, asked := range q.Topics[i].Partitions {
			p := kmsg.NewOffsetDeleteResponseTopicPartition()
			p.Partition, p.ErrorCode = asked.Partition, code
			t.Partitions = append(t.Partitions, p)
			if code == errcode.None {
				removed[topicPartition{found.name, p.Partition}] = struct{}{}
			}
		}
		r.Topics = append(r.Topics, t)
	}
	_, err := s.removeOffsets(ctx, q.Group, func(at topicPartition) bool {
		_, ok := removed[at]
		return ok
	})
	if r.ErrorCode = s.outcome(q.Group, err); r.ErrorCode != errcode.None {
		r.Topics = nil
	}
	return r, nil
}
