package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/system/clock"
)

func (s *Server) listTransactionsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "ListTransactions", min: 0, max: 1,
		layout: "[str] [i64] v1:i64",
	}, kmsg.NewPtrListTransactionsRequest, s.serveListTransactions)
}

func (s *Server) serveListTransactions(ctx context.Context, _ *peer, q *kmsg.ListTransactionsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrListTransactionsResponse()
	all, err := s.transactions.List()
	if err != nil {
		r.ErrorCode = errcode.CoordinatorNotAvailable
		return r, nil //nolint:nilerr // the client is told
	}
	for _, state := range q.StateFilters {
		if !txn.State(state).Valid() {
			r.UnknownStateFilters = append(r.UnknownStateFilters, state)
		}
	}
	now := clock.Micros(s.o.Clock)
	for _, t := range all {
		wanted := (len(q.StateFilters) == 0 || slices.Contains(q.StateFilters, string(t.State))) &&
			(len(q.ProducerIDFilters) == 0 || slices.Contains(q.ProducerIDFilters, t.ProducerID)) &&
			(q.Version < 1 || q.DurationFilterMillis < 0 || t.Duration(now) >= q.DurationFilterMillis)
		ctx, may := s.withID(ctx, t.ID, kmsg.ACLOperationDescribe)
		if !wanted || !may || !mayUseTransactions(ctx, t.User) {
			continue
		}
		one := kmsg.NewListTransactionsResponseTransactionState()
		one.TransactionalID, one.ProducerID, one.TransactionState = t.ID, t.ProducerID, string(t.State)
		r.TransactionStates = append(r.TransactionStates, one)
	}
	return r, nil
}
