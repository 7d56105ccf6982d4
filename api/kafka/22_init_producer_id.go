package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
)

func (s *Server) initProducerIDKey() (apiKey, error) {
	return newKey(keySpec{
		name: "InitProducerId", min: 0, max: 5,
		layout: "nstr i32 v3:i64 v3:i16",
	}, kmsg.NewPtrInitProducerIDRequest, s.serveInitProducerID)
}

// serveInitProducerID gives an idempotent producer an id. One of transactions gets that of its
// transactional id, which the coordinator keeps.
func (s *Server) serveInitProducerID(ctx context.Context, _ *peer, q *kmsg.InitProducerIDRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrInitProducerIDResponse()
	r.ProducerID, r.ProducerEpoch = -1, -1
	switch {
	case (q.ProducerID == -1) != (q.ProducerEpoch == -1):
		r.ErrorCode = errcode.InvalidRequest
	case q.TransactionalID == nil:
		r.ProducerID, r.ProducerEpoch = s.o.IDs.Snowflake(clock.Micros(s.o.Clock)), 0
	default:
		r.ErrorCode = s.withTransaction(ctx, *q.TransactionalID, func(t *transaction) error {
			err := s.initTransactions(ctx, t, q)
			if err == nil {
				r.ProducerID, r.ProducerEpoch = t.producer, t.epoch
			}
			return err
		})
	}
	return r, nil
}

// initFencedSince is the version of InitProducerId that introduced PRODUCER_FENCED.
const initFencedSince = 4

// initTransactions aborts what a transactional id has open and raises its epoch, which fences the
// earlier ones. A request that names an epoch (KIP-360) must come from the current producer. If that
// producer's epoch has already been raised, it gets the current one, so a retry has the same answer.
func (s *Server) initTransactions(ctx context.Context, t *transaction, q *kmsg.InitProducerIDRequest) error {
	timeout := time.Duration(q.TransactionTimeoutMillis) * time.Millisecond
	if timeout <= 0 || timeout > s.o.MaxTransactionTimeout {
		return errcode.New(errcode.InvalidTransactionTimeout, "")
	}
	var sender *producerEpoch // nil: a new producer
	if q.ProducerID != -1 {
		sender = &producerEpoch{q.ProducerID, q.ProducerEpoch}
	}
	raised := sender != nil && t.wasPrevious(*sender)
	if sender != nil && !raised && t.version != problem.NoVersion && *sender != t.current() {
		return errcode.New(fencedCode(q.Version, initFencedSince), "")
	}
	if err := s.finishAll(ctx, t, sender); err != nil {
		return err
	}
	switch {
	case raised:
	case t.producer < 0 || t.epoch >= lastEpoch:
		s.replaceProducer(t)
	default:
		t.epoch++
	}
	caller, _ := identity.FromContext(ctx)
	t.user, t.timeout, t.state, t.begun = caller.Name, timeout.Milliseconds(), emptyTransaction, 0
	t.history = transactionHistory{Number: t.history.Number, Previous: sender}
	return s.store(ctx, t)
}
