package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Server) consumerGroupDescribeKey() (apiKey, error) {
	return newKey(keySpec{
		name: "ConsumerGroupDescribe", min: 0, max: 1,
		layout: "[str] bool",
	}, kmsg.NewPtrConsumerGroupDescribeRequest, s.serveConsumerGroupDescribe)
}

// serveConsumerGroupDescribe describes groups that use the consumer protocol. Other groups are
// reported as not found, and clients then send DescribeGroups.
func (s *Server) serveConsumerGroupDescribe(ctx context.Context, _ *peer, q *kmsg.ConsumerGroupDescribeRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrConsumerGroupDescribeResponse()
	for _, id := range q.Groups {
		r.Groups = append(r.Groups, s.groups.DescribeConsumerGroup(ctx, id))
	}
	return r, nil
}
