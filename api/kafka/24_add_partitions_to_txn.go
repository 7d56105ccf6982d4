package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/security/identity"
)

func (s *Server) addPartitionsToTxnKey() (apiKey, error) {
	return newKey(keySpec{
		name: "AddPartitionsToTxn", min: 0, max: 3,
		layout: "str i64 i16 (str [i32])",
	}, kmsg.NewPtrAddPartitionsToTxnRequest, s.serveAddPartitionsToTxn)
}

// serveAddPartitionsToTxn adds all partitions or none. If one is rejected, the valid ones get
// OPERATION_NOT_ATTEMPTED.
func (s *Server) serveAddPartitionsToTxn(ctx context.Context, _ *peer, q *kmsg.AddPartitionsToTxnRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrAddPartitionsToTxnResponse()
	topics := s.topicsFor(ctx, identity.Produce)
	var joining []txn.Partition
	refused := false
	for i := range q.Topics {
		t := kmsg.NewAddPartitionsToTxnResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.find(t.Topic)
		for _, number := range q.Topics[i].Partitions {
			p := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
			p.Partition, p.ErrorCode = number, code
			if code == errcode.None {
				p.ErrorCode = s.mayJoin(ctx, topics, found, number)
				joining = append(joining, found.transactionPartition(number))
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
	return r, nil
}

// mayJoin checks that the caller may write to a partition in a transaction, and prepares a SQL
// table for transactional writes.
func (s *Server) mayJoin(ctx context.Context, topics *ownTopics, t *topic, number int32) errcode.Code {
	switch {
	case !topics.mayProduce(t, 0):
		return errcode.TopicAuthorization
	case !t.has(number):
		return errcode.UnknownTopicOrPartition
	case !t.made():
		return s.stageRowsOf(ctx, topics, t)
	}
	return errcode.None
}
