package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/identity"
)

// Versions of Produce that KIP-890 introduced.
const (
	produceAbortable = 11 // knows TRANSACTION_ABORTABLE
	produceJoins     = 12 // adds its partitions to the transaction
)

// transaction returns the ongoing transaction of the batch. The partition must be part of it:
// otherwise nobody would write a marker there.
func (p *produced) transaction(ctx context.Context) (*transaction, error) {
	s, producer := p.server, producerEpoch{p.header.ProducerID, p.header.ProducerEpoch}
	if p.q.TransactionID == nil {
		return nil, errcode.New(errcode.TransactionalIDAuthorization, "a batch of a transaction in a request without a transactional id")
	}
	id := *p.q.TransactionID
	ctx, may := s.withID(ctx, id, kmsg.ACLOperationWrite)
	if !may {
		return nil, errcode.New(errcode.TransactionalIDAuthorization, "")
	}
	t, err := s.transaction(id)
	if err != nil || t.current() == producer && p.isPartOf(t) && mayUseTransactions(ctx, t.user) {
		return t, err
	}
	err = s.updateTransaction(ctx, id, func(locked *transaction) error {
		t = locked
		switch err := t.checkProducer(producer, errcode.InvalidProducerEpoch); {
		case err != nil || p.isPartOf(t):
			return err
		case p.q.Version >= produceJoins:
			return s.addWrites(ctx, t, func() error { return p.join(ctx, t) })
		}
		return errcode.New(abortableCode(p.q.Version, produceAbortable), "the partition is not part of the transaction")
	})
	if errors.Is(err, errBehind) {
		return nil, errcode.New(errcode.NotLeaderOrFollower, "")
	}
	return t, err
}

func (p *produced) isPartOf(t *transaction) bool {
	return t.state == ongoingTransaction && t.has(p.topic.table.ID, p.part.Partition)
}

// join adds the partition of the batch to t. It also adds the other partitions of the request, so
// that one write serves them all; those that it cannot add report their own errors.
func (p *produced) join(ctx context.Context, t *transaction) error {
	topics := p.server.topicsFor(ctx, identity.Produce)
	if err := t.addPartition(topics.catalog, p.topic, p.part.Partition); err != nil {
		return err
	}
	for i := range p.q.Topics {
		found, code := topics.find(p.q.Topics[i].Topic)
		for j := range p.q.Topics[i].Partitions {
			number := p.q.Topics[i].Partitions[j].Partition
			if code == errcode.None && p.server.mayJoin(ctx, topics, found, number) == errcode.None {
				_ = t.addPartition(topics.catalog, found, number)
			}
		}
	}
	return nil
}
