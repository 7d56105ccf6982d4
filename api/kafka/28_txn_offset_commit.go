package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Server) txnOffsetCommitKey() (apiKey, error) {
	return newKey(keySpec{
		name: "TxnOffsetCommit", min: 0, max: 5,
		layout: "str str i64 i16 v3:i32 v3:str v3:nstr (str (i32 i64 v2:i32 nstr))",
	}, kmsg.NewPtrTxnOffsetCommitRequest, s.serveTxnOffsetCommit)
}

func (s *Server) serveTxnOffsetCommit(ctx context.Context, _ *peer, q *kmsg.TxnOffsetCommitRequest) (kmsg.Response, error) {
	return s.transactions.CommitOffsets(ctx, q), nil
}
