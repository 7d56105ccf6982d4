package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Server) offsetDeleteKey() (apiKey, error) {
	return newKey(keySpec{
		name: "OffsetDelete", min: 0, max: 0,
		layout: "str (str (i32))",
	}, kmsg.NewPtrOffsetDeleteRequest, s.serveOffsetDelete)
}

func (s *Server) serveOffsetDelete(ctx context.Context, _ *peer, q *kmsg.OffsetDeleteRequest) (kmsg.Response, error) {
	return s.groups.DeleteOffsets(ctx, q), nil
}
