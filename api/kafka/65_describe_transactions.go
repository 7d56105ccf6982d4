package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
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
		t, err := s.transaction(id)
		switch {
		case err != nil:
			one.ErrorCode = errcode.CoordinatorNotAvailable
		case !may || t.version != problem.NoVersion && !mayUseTransactions(ctx, t.user):
			one.ErrorCode = errcode.TransactionalIDAuthorization
		case t.version == problem.NoVersion:
			one.ErrorCode = errcode.TransactionalIDNotFound
		default:
			describeTransaction(t, &one)
		}
		r.TransactionStates = append(r.TransactionStates, one)
	}
	return r, nil
}

func describeTransaction(t *transaction, r *kmsg.DescribeTransactionsResponseTransactionState) {
	r.State, r.ProducerID, r.ProducerEpoch = string(t.state), t.producer, t.epoch
	r.TimeoutMillis, r.StartTimestamp = int32(t.timeout), -1
	if t.begun > 0 {
		r.StartTimestamp = t.begun / 1000
	}
	at := map[string]int{}
	for _, p := range t.writes.Partitions {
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
