package txn

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// initFencedSince is the version of InitProducerId that introduced PRODUCER_FENCED.
const initFencedSince = 4

// InitProducer serves an InitProducerId request, which must have a transactional ID. The producer
// is valid only if there is no error.
func (c *Coordinator) InitProducer(ctx context.Context, q *kmsg.InitProducerIDRequest) (Producer, errcode.Code) {
	var p Producer
	code := c.withTransaction(ctx, *q.TransactionalID, func(t *Transaction) error {
		err := c.initProducer(ctx, t, q)
		if err == nil {
			p = t.Producer()
		}
		return err
	})
	return p, code
}

// initProducer aborts the open transaction of a transactional ID and increments its epoch, which
// fences earlier epochs. A request that names an epoch (KIP-360) must come from the current
// producer. If that producer's epoch has already been incremented, it gets the current one, so a
// retry has the same response.
func (c *Coordinator) initProducer(ctx context.Context, t *Transaction, q *kmsg.InitProducerIDRequest) error {
	timeout := time.Duration(q.TransactionTimeoutMillis) * time.Millisecond
	if timeout <= 0 || timeout > c.o.MaxTimeout {
		return errcode.New(errcode.InvalidTransactionTimeout, "")
	}
	var sender *Producer // nil for a new producer
	if q.ProducerID != -1 {
		sender = &Producer{q.ProducerID, q.ProducerEpoch}
	}
	raised := sender != nil && t.wasPrevious(*sender)
	fenced, err := c.fencedByRestore(t, q.ProducerID)
	if err != nil {
		return err
	}
	if fenced || sender != nil && !raised && t.Version != problem.NoVersion && *sender != t.Producer() {
		return errcode.New(fencedCode(q.Version, initFencedSince), "")
	}
	if err := c.abortOrFinish(ctx, t, sender); err != nil {
		return err
	}
	switch {
	case raised:
	case t.ProducerID < 0 || t.Epoch >= LastEpoch || t.isRetired(t.ProducerID):
		c.replaceProducer(t)
	default:
		t.Epoch++
	}
	caller, _ := identity.FromContext(ctx)
	t.User, t.Timeout, t.State, t.Started = caller.Name, timeout.Milliseconds(), Empty, 0
	t.History = History{Number: t.History.Number, Previous: sender}
	return c.Store(ctx, t)
}
