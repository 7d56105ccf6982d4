package produce

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/security/identity"
)

// AddPartitionsToTxn adds all partitions or none. If one is rejected, the valid ones get
// OPERATION_NOT_ATTEMPTED.
func (s *Service) AddPartitionsToTxn(ctx context.Context, q *kmsg.AddPartitionsToTxnRequest) *kmsg.AddPartitionsToTxnResponse {
	r := kmsg.NewPtrAddPartitionsToTxnResponse()
	topics := s.o.Topics.For(ctx, identity.Produce)
	var joining []txn.Partition
	refused := false
	for i := range q.Topics {
		t := kmsg.NewAddPartitionsToTxnResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.Find(t.Topic)
		for _, number := range q.Topics[i].Partitions {
			p := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
			p.Partition, p.ErrorCode = number, code
			if code == errcode.None {
				p.ErrorCode = s.mayJoin(ctx, topics, found, number)
				joining = append(joining, transactionPartition(found, number))
			}
			refused = refused || p.ErrorCode != errcode.None
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	rest := errcode.OperationNotAttempted
	if !refused {
		rest = s.transactions.AddPartitions(ctx, q, joining)
	}
	for i := range r.Topics {
		for j := range r.Topics[i].Partitions {
			if p := &r.Topics[i].Partitions[j]; p.ErrorCode == errcode.None {
				p.ErrorCode = rest
			}
		}
	}
	return r
}

// mayJoin checks that the caller may write to a partition in a transaction, and prepares a SQL
// table for transactional writes.
func (s *Service) mayJoin(ctx context.Context, topics *topic.View, t *topic.Topic, number int32) errcode.Code {
	switch {
	case !topics.MayProduce(t, 0):
		return errcode.TopicAuthorization
	case !t.Has(number):
		return errcode.UnknownTopicOrPartition
	case !t.HoldsBatches():
		return s.stageRowsOf(ctx, topics, t)
	}
	return errcode.None
}

// transaction returns the ongoing transaction of the batch. The partition must be part of it,
// because no marker would be written there otherwise.
func (p *produced) transaction(ctx context.Context) (*txn.Transaction, error) {
	if p.q.TransactionID == nil {
		return nil, errcode.New(errcode.TransactionalIDAuthorization, "a batch of a transaction in a request without a transactional id")
	}
	id := *p.q.TransactionID
	ctx, may := p.s.o.ACLs.WithTransactionalID(ctx, id, kmsg.ACLOperationWrite)
	if !may {
		return nil, errcode.New(errcode.TransactionalIDAuthorization, "")
	}
	return p.s.transactions.ForBatch(ctx, &txn.Batch{
		TransactionalID: id, Producer: producerOf(&p.header),
		Partition: transactionPartition(p.topic, p.part.Partition), Version: p.q.Version,
		Add: func(t *txn.Transaction) error { return p.join(ctx, t) },
	})
}

func producerOf(h *recordbatch.Header) txn.Producer {
	return txn.Producer{ID: h.ProducerID, Epoch: h.ProducerEpoch}
}

// transactionPartition describes a partition of t to the transaction coordinator.
func transactionPartition(t *topic.Topic, number int32) txn.Partition {
	return txn.Partition{Table: t.Table, Topic: t.Name, Number: number}
}

// join adds the partition of the batch to t. It also adds the other partitions of the request, so
// that one write serves them all; those that it cannot add report their own errors.
func (p *produced) join(ctx context.Context, t *txn.Transaction) error {
	topics := p.s.o.Topics.For(ctx, identity.Produce)
	if err := t.AddPartition(topics.Catalog, transactionPartition(p.topic, p.part.Partition)); err != nil {
		return err
	}
	for i := range p.q.Topics {
		found, code := topics.Find(p.q.Topics[i].Topic)
		for j := range p.q.Topics[i].Partitions {
			number := p.q.Topics[i].Partitions[j].Partition
			if code == errcode.None && p.s.mayJoin(ctx, topics, found, number) == errcode.None {
				_ = t.AddPartition(topics.Catalog, transactionPartition(found, number))
			}
		}
	}
	return nil
}
