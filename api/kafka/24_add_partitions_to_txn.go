package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/identity"
)

func (s *Server) addPartitionsToTxnKey() (apiKey, error) {
	return newKey(keySpec{
		name: "AddPartitionsToTxn", min: 0, max: 3,
		layout: "str i64 i16 (str [i32])",
	}, kmsg.NewPtrAddPartitionsToTxnRequest, s.serveAddPartitionsToTxn)
}

// serveAddPartitionsToTxn adds all partitions, or none: then those that are not to blame have a code
// that says so.
func (s *Server) serveAddPartitionsToTxn(ctx context.Context, _ *peer, q *kmsg.AddPartitionsToTxnRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrAddPartitionsToTxnResponse()
	topics := s.topicsFor(ctx, identity.Produce)
	var joining []joiningPartition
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
			}
			joining = append(joining, joiningPartition{found, number})
			refused = refused || p.ErrorCode != errcode.None
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	rest := errcode.OperationNotAttempted
	if !refused {
		rest = s.addPartitions(ctx, q, joining)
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

// joiningPartition is a partition that a request adds to a transaction.
type joiningPartition struct {
	topic  *topic
	number int32
}

func (s *Server) addPartitions(ctx context.Context, q *kmsg.AddPartitionsToTxnRequest, all []joiningPartition) errcode.Code {
	var reason error // the response has no place for it
	producer, fenced := producerEpoch{q.ProducerID, q.ProducerEpoch}, fencedCode(q.Version, fencedSince)
	code := s.changeTransaction(ctx, q.TransactionalID, producer, fenced, func(t *transaction) error {
		return s.addWrites(ctx, t, func() error {
			for _, p := range all {
				if reason = t.addPartition(s.o.Materializer.Catalog(), p.topic, p.number); reason != nil {
					return reason
				}
			}
			return nil
		})
	})
	if reason != nil {
		s.o.Logger.Warn("kafka: a table cannot be added to a transaction", "transactional_id", q.TransactionalID, "reason", reason)
	}
	return code
}
