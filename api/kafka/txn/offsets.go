package txn

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Versions of TxnOffsetCommit that KIP-890 introduced.
const (
	offsetsAbortable = 4 // supports TRANSACTION_ABORTABLE
	offsetsJoin      = 5 // adds its group to the transaction
)

// CommitOffsets serves a TxnOffsetCommit request. The offsets are pending until the transaction
// ends.
func (c *Coordinator) CommitOffsets(ctx context.Context, q *kmsg.TxnOffsetCommitRequest) *kmsg.TxnOffsetCommitResponse {
	var r *kmsg.TxnOffsetCommitResponse
	producer := Producer{q.ProducerID, q.ProducerEpoch}
	code := c.changeTransaction(ctx, q.TransactionalID, producer, errcode.InvalidProducerEpoch, func(t *Transaction) error {
		if q.Version >= offsetsJoin {
			if err := c.addGroup(ctx, t, q.Group); err != nil {
				return err
			}
		}
		if t.State != Ongoing || !slices.Contains(t.Writes.Groups, q.Group) {
			return errcode.New(abortableCode(q.Version, offsetsAbortable), "")
		}
		r = c.StoreOffsets(ctx, t, q)
		return nil
	})
	if code != errcode.None {
		r = coordinator.PendingResponse(q, code)
	}
	return r
}

// StoreOffsets stores the offsets of q as pending. t must be ongoing and include the group.
func (c *Coordinator) StoreOffsets(ctx context.Context, t *Transaction, q *kmsg.TxnOffsetCommitRequest) *kmsg.TxnOffsetCommitResponse {
	return c.o.Groups.CommitPending(ctx, c.forGroups(t, t.Epoch), q)
}

// EndOffsets commits or discards the pending offsets of t in a group, depending on the state of t.
// It is idempotent.
func (c *Coordinator) EndOffsets(ctx context.Context, group string, t *Transaction) errcode.Code {
	epoch := t.Epoch // the epoch under which the offsets were sent
	if t.History.Previous != nil {
		epoch = t.History.Previous.Epoch
	}
	return c.o.Groups.EndPending(ctx, group, c.forGroups(t, epoch), t.State == PrepareCommit)
}

// forGroups describes t to the group coordinator.
func (c *Coordinator) forGroups(t *Transaction, epoch int16) *coordinator.Transaction {
	return &coordinator.Transaction{
		ProducerID: t.ProducerID, Epoch: epoch,
		Unchanged: func() (mutation.Mutation, error) { return c.unchanged(t) },
	}
}
