package admin

import (
	"context"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/acl"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// DescribeTransactions returns the state of the caller's transactional IDs.
func (s *Service) DescribeTransactions(ctx context.Context, q *kmsg.DescribeTransactionsRequest) *kmsg.DescribeTransactionsResponse {
	r := kmsg.NewPtrDescribeTransactionsResponse()
	for _, id := range q.TransactionalIDs {
		one := kmsg.NewDescribeTransactionsResponseTransactionState()
		one.TransactionalID, one.ProducerID, one.ProducerEpoch = id, -1, -1
		ctx, may := s.o.ACLs.WithTransactionalID(ctx, id, kmsg.ACLOperationDescribe)
		t, err := s.o.Transactions.Read(id)
		switch {
		case err != nil:
			one.ErrorCode = errcode.CoordinatorNotAvailable
		case !may || t.Version != problem.NoVersion && !acl.MayUseTransactions(ctx, t.User):
			one.ErrorCode = errcode.TransactionalIDAuthorization
		case t.Version == problem.NoVersion:
			one.ErrorCode = errcode.TransactionalIDNotFound
		default:
			describeTransaction(t, &one)
		}
		r.TransactionStates = append(r.TransactionStates, one)
	}
	return r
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

// ListTransactions lists the caller's transactional IDs that match the filters.
func (s *Service) ListTransactions(ctx context.Context, q *kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse {
	r := kmsg.NewPtrListTransactionsResponse()
	pattern, err := compilePattern(q.TransactionalIDPattern)
	if err != nil {
		r.ErrorCode = errcode.InvalidRegex
		return r
	}
	all, err := s.o.Transactions.List()
	if err != nil {
		r.ErrorCode = errcode.CoordinatorNotAvailable
		return r
	}
	for _, state := range q.StateFilters {
		if !txn.State(state).Valid() {
			r.UnknownStateFilters = append(r.UnknownStateFilters, state)
		}
	}
	now := clock.Micros(s.o.Clock)
	for _, t := range all {
		wanted := (pattern == nil || pattern.MatchString(t.ID)) &&
			(len(q.StateFilters) == 0 || slices.Contains(q.StateFilters, string(t.State))) &&
			(len(q.ProducerIDFilters) == 0 || slices.Contains(q.ProducerIDFilters, t.ProducerID)) &&
			(q.Version < 1 || q.DurationFilterMillis < 0 || t.Duration(now) >= q.DurationFilterMillis)
		ctx, may := s.o.ACLs.WithTransactionalID(ctx, t.ID, kmsg.ACLOperationDescribe)
		if !wanted || !may || !acl.MayUseTransactions(ctx, t.User) {
			continue
		}
		one := kmsg.NewListTransactionsResponseTransactionState()
		one.TransactionalID, one.ProducerID, one.TransactionState = t.ID, t.ProducerID, string(t.State)
		r.TransactionStates = append(r.TransactionStates, one)
	}
	return r
}

// compilePattern returns an expression that must match a whole ID, or nil if all IDs match.
func compilePattern(text *string) (none *regexp.Regexp, _ error) {
	if text == nil || *text == "" {
		return none, nil
	}
	if _, err := regexp.Compile(*text); err != nil { // an unmatched parenthesis would pair with those below
		return none, err
	}
	return regexp.Compile(`^(?:` + *text + `)$`)
}
