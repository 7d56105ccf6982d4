package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/problem"
)

func (s *Server) describeTransactionsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DescribeTransactions", min: 0, max: 0,
		layout: "[str]",
	}, kmsg.NewPtrDescribeTransactionsRequest, s.serveDescribeTransactions)
}

func (s *Server) serveDescribeTransactions(ctx context.Context, _ *peer, q *kmsg.DescribeTransactionsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDescribeTransactionsResponse()
	for _, id := range q.TransactionalIDs {
		one := kmsg.NewDescribeTransactionsResponseTransactionState()
		one.TransactionalID, one.ProducerID, one.ProducerEpoch = id, -1, -1
		ctx, may := s.withID(ctx, id, kmsg.ACLOperationDescribe)
		t, err := s.transactions.Read(id)
		switch {
		case err != nil:
			one.ErrorCode = errcode.CoordinatorNotAvailable
		case !may || t.Version != problem.NoVersion && !mayUseTransactions(ctx, t.User):
			one.ErrorCode = errcode.TransactionalIDAuthorization
		case t.Version == problem.NoVersion:
			one.ErrorCode = errcode.TransactionalIDNotFound
		default:
			describeTransaction(t, &one)
		}
		r.TransactionStates = append(r.TransactionStates, one)
	}
	return r, nil
}

func describeTransaction(t *txn.Transaction, r *kmsg.DescribeTransactionsResponseTransactionState) {
	r.State, r.ProducerID, r.ProducerEpoch = string(t.State), t.ProducerID, t.Epoch
	r.TimeoutMillis, r.StartTimestamp = int32(t.Timeout), -1
	if t.Started > 0 {
		r.StartTimestamp = t.Started / 1000
	}
	at := map[string]int{}
	for _, p := range t.Writes.Partitions {
		i, known := at[p.Topic]
		if !known {
			i = len(r.Topics)
			at[p.Topic] = i
			topic := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
			topic.Topic = p.Topic
			r.Topics = append(r.Topics, topic)
		}
		r.Topics[i].Partitions = append(r.Topics[i].Partitions, p.Partition)
	}
}
