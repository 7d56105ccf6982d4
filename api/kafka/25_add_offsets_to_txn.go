package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Server) addOffsetsToTxnKey() (apiKey, error) {
	return newKey(keySpec{
		name: "AddOffsetsToTxn", min: 0, max: 4,
		layout: "str i64 i16 str",
	}, kmsg.NewPtrAddOffsetsToTxnRequest, s.serveAddOffsetsToTxn)
}

func (s *Server) serveAddOffsetsToTxn(ctx context.Context, _ *peer, q *kmsg.AddOffsetsToTxnRequest) (kmsg.Response, error) {
	return s.transactions.AddOffsets(ctx, q), nil
}
