package txn

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/api/kafka/acl"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Versions of Produce that KIP-890 introduced.
const (
	produceAbortable = 11 // supports TRANSACTION_ABORTABLE
	produceJoins     = 12 // adds its partitions to the transaction
)

// Batch describes a transactional record batch in a Produce request.
type Batch struct {
	TransactionalID string
	Producer        Producer
	Partition       Partition
	Version         int16 // the version of the request

	// Add is called with the locked transaction if the request implicitly adds its partitions. It
	// must add at least Partition.
	Add func(*Transaction) error
}

// ForBatch returns the ongoing transaction of a batch, which includes the batch's partition. It can
// be called on any node.
func (c *Coordinator) ForBatch(ctx context.Context, b *Batch) (*Transaction, error) {
	t, err := c.Read(b.TransactionalID)
	if err != nil || t.Producer() == b.Producer && !t.isRetired(t.ProducerID) && t.accepts(b.Partition) && acl.MayUseTransactions(ctx, t.User) {
		return t, err
	}
	err = c.updateTransaction(ctx, b.TransactionalID, func(locked *Transaction) error {
		t = locked
		switch err := t.checkProducer(b.Producer, errcode.InvalidProducerEpoch); {
		case err != nil || t.accepts(b.Partition):
			return err
		case b.Version >= produceJoins:
			return c.addWrites(ctx, t, func() error { return b.Add(t) })
		}
		return errcode.New(abortableCode(b.Version, produceAbortable), "the partition is not part of the transaction")
	})
	if errors.Is(err, errBehind) {
		return nil, errcode.New(errcode.NotLeaderOrFollower, "")
	}
	return t, err
}

// accepts reports whether t is ongoing and includes p.
func (t *Transaction) accepts(p Partition) bool {
	return t.State == Ongoing && t.has(p)
}

// ConfirmStaged checks that t was still ongoing when a batch for p was written to the staging
// topic. A commit that started earlier may have missed the batch, which must then not be
// acknowledged.
func (c *Coordinator) ConfirmStaged(ctx context.Context, t *Transaction, p Partition, staging *catalog.Table) error {
	if cat := c.o.Materializer.Catalog(); groupOfTable(cat, staging) != groupOfTable(cat, c.table()) {
		if code := c.o.Node.CatchUp(ctx); code != errcode.None {
			return errcode.New(code, "")
		}
	}
	now, err := c.Read(t.ID)
	if err != nil {
		return err
	}
	if err := now.checkProducer(t.Producer(), errcode.InvalidProducerEpoch); err != nil {
		return err
	}
	if !now.accepts(p) {
		return errcode.New(errcode.InvalidTransactionState, "the transaction ended while the batch was written")
	}
	if now.History.Number != t.History.Number { // a retry finds the transaction that has the batch
		return errcode.New(errcode.RequestTimedOut, "")
	}
	return nil
}
