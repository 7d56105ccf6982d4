package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/security/identity"
)

// transaction returns the ongoing transaction of the batch. The partition must be part of it,
// because no marker would be written there otherwise.
func (p *produced) transaction(ctx context.Context) (*txn.Transaction, error) {
	if p.q.TransactionID == nil {
		return nil, errcode.New(errcode.TransactionalIDAuthorization, "a batch of a transaction in a request without a transactional id")
	}
	id := *p.q.TransactionID
	ctx, may := p.server.withID(ctx, id, kmsg.ACLOperationWrite)
	if !may {
		return nil, errcode.New(errcode.TransactionalIDAuthorization, "")
	}
	return p.server.transactions.ForBatch(ctx, &txn.Batch{
		TransactionalID: id, Producer: producerOf(&p.header),
		Partition: p.topic.transactionPartition(p.part.Partition), Version: p.q.Version,
		Add: func(t *txn.Transaction) error { return p.join(ctx, t) },
	})
}

func producerOf(h *recordbatch.Header) txn.Producer {
	return txn.Producer{ID: h.ProducerID, Epoch: h.ProducerEpoch}
}

// transactionPartition describes a partition of t to the transaction coordinator.
func (t *topic) transactionPartition(number int32) txn.Partition {
	return txn.Partition{Table: t.table, Topic: t.name, Number: number}
}

// join adds the partition of the batch to t. It also adds the other partitions of the request, so
// that one write serves them all; those that it cannot add report their own errors.
func (p *produced) join(ctx context.Context, t *txn.Transaction) error {
	topics := p.server.topicsFor(ctx, identity.Produce)
	if err := t.AddPartition(topics.catalog, p.topic.transactionPartition(p.part.Partition)); err != nil {
		return err
	}
	for i := range p.q.Topics {
		found, code := topics.find(p.q.Topics[i].Topic)
		for j := range p.q.Topics[i].Partitions {
			number := p.q.Topics[i].Partitions[j].Partition
			if code == errcode.None && p.server.mayJoin(ctx, topics, found, number) == errcode.None {
				_ = t.AddPartition(topics.catalog, found.transactionPartition(number))
			}
		}
	}
	return nil
}
