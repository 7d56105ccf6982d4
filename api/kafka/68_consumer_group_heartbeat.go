package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Clients use the consumer protocol from version 1, in which they choose their own member IDs.
func (s *Server) consumerGroupHeartbeatKey() (apiKey, error) {
	return newKey(keySpec{
		name: "ConsumerGroupHeartbeat", min: 0, max: 1,
		layout: "str str i32 nstr nstr i32 [str] v1:nstr nstr (uuid [i32])",
	}, kmsg.NewPtrConsumerGroupHeartbeatRequest, s.serveConsumerGroupHeartbeat)
}

func (s *Server) serveConsumerGroupHeartbeat(ctx context.Context, p *peer, q *kmsg.ConsumerGroupHeartbeatRequest) (kmsg.Response, error) {
	return s.groups.ConsumerHeartbeat(ctx, p.client(), q), nil
}
