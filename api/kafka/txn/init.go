package txn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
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

// RetireProducers returns the mutations that fence all transactional producers of a restored node.
// Their undecided transactions are aborted at startup, and their successors get new producer IDs.
// Otherwise a producer could commit a transaction whose records were lost, or share an epoch with
// its successor.
func RetireProducers(v *materializer.View) (all []mutation.Mutation, _ error) {
	table := v.Catalog().TableByID(catalog.SystemTransactions)
	for row, err := range v.Scan(table, 0, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		t, err := decode(row)
		if err != nil {
			return nil, err
		}
		t.Retired = t.ProducerID
		m, err := t.mutation(table)
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

// fencedByRestore reports whether a producer of t started before the last restore. If its
// transactional ID is newer than the backup, only the age of the producer ID shows this.
func (c *Coordinator) fencedByRestore(t *Transaction, producer int64) (bool, error) {
	if producer < 0 || t.Version != problem.NoVersion {
		return t.isRetired(producer), nil
	}
	v, err := c.o.Materializer.View()
	if err != nil {
		return false, fmt.Errorf("open view of restores: %w", err)
	}
	at, err := v.RestoredAt()
	return drafting.SnowflakeTime(producer) < at, errors.Join(err, v.Close())
}
