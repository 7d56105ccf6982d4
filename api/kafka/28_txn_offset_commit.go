package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) txnOffsetCommitKey() (apiKey, error) {
	return newKey(keySpec{
		name: "TxnOffsetCommit", min: 0, max: offsetsJoin,
		layout: "str str i64 i16 v3:i32 v3:str v3:nstr (str (i32 i64 v2:i32 nstr))",
	}, kmsg.NewPtrTxnOffsetCommitRequest, s.serveTxnOffsetCommit)
}

// Versions of TxnOffsetCommit that KIP-890 introduced.
const (
	offsetsAbortable = 4 // knows TRANSACTION_ABORTABLE
	offsetsJoin      = 5 // adds its group to the transaction
)

// serveTxnOffsetCommit keeps the offsets until the transaction ends.
func (s *Server) serveTxnOffsetCommit(ctx context.Context, _ *peer, q *kmsg.TxnOffsetCommitRequest) (kmsg.Response, error) {
	var r *kmsg.TxnOffsetCommitResponse
	producer := producerEpoch{q.ProducerID, q.ProducerEpoch}
	code := s.changeTransaction(ctx, q.TransactionalID, producer, errcode.InvalidProducerEpoch, func(t *transaction) error {
		if q.Version >= offsetsJoin {
			if err := s.addGroup(ctx, t, q.Group); err != nil {
				return err
			}
		}
		if t.state != ongoingTransaction || !slices.Contains(t.writes.Groups, q.Group) {
			return errcode.New(abortableCode(q.Version, offsetsAbortable), "")
		}
		r = s.servePending(ctx, t, q)
		return nil
	})
	if code != errcode.None {
		r = pendingResponse(q, code)
	}
	return r, nil
}
