package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/materializer/catalog"
)

func (s *Server) createPartitionsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "CreatePartitions", min: 0, max: 3,
		layout: "(str i32 ([i32])) i32 bool",
	}, kmsg.NewPtrCreatePartitionsRequest, s.serveCreatePartitions)
}

func (s *Server) serveCreatePartitions(ctx context.Context, _ *peer, q *kmsg.CreatePartitionsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrCreatePartitionsResponse()
	for i := range q.Topics {
		t := kmsg.NewCreatePartitionsResponseTopic()
		t.Topic = q.Topics[i].Topic
		t.ErrorCode, t.ErrorMessage = s.growTopic(ctx, &q.Topics[i], q.ValidateOnly)
		r.Topics = append(r.Topics, t)
	}
	return r, nil
}

func (s *Server) growTopic(ctx context.Context, q *kmsg.CreatePartitionsRequestTopic, dryRun bool) (errcode.Code, *string) {
	t, code := s.ownTopic(ctx, q.Topic)
	if code != errcode.None {
		return code, nil
	}
	err := s.o.Definitions.AlterTopic(ctx, t.name, dryRun, func(c *catalog.TopicChange) error {
		if int(q.Count) <= c.Partitions || q.Count > catalog.MaxTopicPartitions {
			return errcode.New(errcode.InvalidPartitions, fmt.Sprintf("the topic has %d partitions, and can get up to %d", c.Partitions, catalog.MaxTopicPartitions))
		}
		c.Partitions = int(q.Count)
		return nil
	})
	if err != nil {
		return topicError(err)
	}
	return errcode.None, nil
}
