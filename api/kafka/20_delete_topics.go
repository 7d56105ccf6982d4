package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
)

func (s *Server) deleteTopicsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DeleteTopics", min: 0, max: 6,
		layout: "v0-5:[str] v6:(nstr uuid) i32",
	}, kmsg.NewPtrDeleteTopicsRequest, s.serveDeleteTopics)
}

func (s *Server) serveDeleteTopics(ctx context.Context, _ *peer, q *kmsg.DeleteTopicsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDeleteTopicsResponse()
	for _, name := range q.TopicNames {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic = new(name)
		t.ErrorCode, t.ErrorMessage = s.deleteTopic(ctx, name)
		r.Topics = append(r.Topics, t)
	}
	for i := range q.Topics {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic, t.TopicID = q.Topics[i].Topic, q.Topics[i].TopicID
		if t.Topic == nil {
			topics := s.topicsFor(ctx, identity.Own)
			found := topics.withID(t.TopicID)
			if found == nil || !topics.may(found) {
				t.ErrorCode = errcode.UnknownTopicID
				r.Topics = append(r.Topics, t)
				continue
			}
			t.Topic = new(found.name)
		}
		t.ErrorCode, t.ErrorMessage = s.deleteTopic(ctx, *t.Topic)
		r.Topics = append(r.Topics, t)
	}
	return r, nil
}

func (s *Server) deleteTopic(ctx context.Context, name string) (errcode.Code, *string) {
	t, code := s.ownTopic(ctx, name)
	if code != errcode.None {
		return code, nil
	}
	if err := s.o.Definitions.DropTopic(ctx, t.name); err != nil {
		return topicError(err)
	}
	return errcode.None, nil
}

// ownTopic returns a topic that the caller may change: one that a Kafka client has made.
func (s *Server) ownTopic(ctx context.Context, name string) (*topic, errcode.Code) {
	t, code := s.topicsFor(ctx, identity.Own).find(name)
	if code == errcode.UnknownTopicOrPartition && s.catchUp(ctx) == errcode.None { // it may have been made at another node
		t, code = s.topicsFor(ctx, identity.Own).find(name)
	}
	switch {
	case code != errcode.None:
		return nil, code
	case !t.made() || s.o.Definitions == nil:
		return nil, errcode.PolicyViolation
	}
	return t, errcode.None
}
