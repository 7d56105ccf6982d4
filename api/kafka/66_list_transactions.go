package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
)

func (s *Server) listTransactionsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "ListTransactions", min: 0, max: 1,
		layout: "[str] [i64] v1:i64",
	}, kmsg.NewPtrListTransactionsRequest, s.serveListTransactions)
}

func (s *Server) serveListTransactions(ctx context.Context, _ *peer, q *kmsg.ListTransactionsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrListTransactionsResponse()
	all, err := s.transactions()
	if err != nil {
		r.ErrorCode = errcode.CoordinatorNotAvailable
		return r, nil //nolint:nilerr // the client is told
	}
	for _, state := range q.StateFilters {
		if !slices.Contains(transactionStates, transactionState(state)) {
			r.UnknownStateFilters = append(r.UnknownStateFilters, state)
		}
	}
	now := clock.Micros(s.o.Clock)
	for _, t := range all {
		wanted := (len(q.StateFilters) == 0 || slices.Contains(q.StateFilters, string(t.state))) &&
			(len(q.ProducerIDFilters) == 0 || slices.Contains(q.ProducerIDFilters, t.producer)) &&
			(q.Version < 1 || q.DurationFilterMillis < 0 || t.lasting(now) >= q.DurationFilterMillis)
		ctx, may := s.withID(ctx, t.id, kmsg.ACLOperationDescribe)
		if !wanted || !may || !mayUseTransactions(ctx, t.user) {
			continue
		}
		one := kmsg.NewListTransactionsResponseTransactionState()
		one.TransactionalID, one.ProducerID, one.TransactionState = t.id, t.producer, string(t.state)
		r.TransactionStates = append(r.TransactionStates, one)
	}
	return r, nil
}

// lasting is for how many milliseconds a transaction has gone on, 0 if none does.
func (t *transaction) lasting(now int64) int64 {
	if t.state != ongoingTransaction && !t.ending() {
		return 0
	}
	return (now - t.begun) / 1000
}
