package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Server) endTxnKey() (apiKey, error) {
	return newKey(keySpec{
		name: "EndTxn", min: 0, max: 5,
		layout: "str i64 i16 bool",
	}, kmsg.NewPtrEndTxnRequest, s.serveEndTxn)
}

func (s *Server) serveEndTxn(ctx context.Context, _ *peer, q *kmsg.EndTxnRequest) (kmsg.Response, error) {
	return s.transactions.End(ctx, q), nil
}
