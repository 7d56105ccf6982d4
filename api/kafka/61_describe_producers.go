package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/kafkastate"
)

func (s *Server) describeProducersKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DescribeProducers", min: 0, max: 0,
		layout: "(str [i32])",
	}, kmsg.NewPtrDescribeProducersRequest, s.serveDescribeProducers)
}

// serveDescribeProducers lists the producers that the partitions know.
func (s *Server) serveDescribeProducers(ctx context.Context, _ *peer, q *kmsg.DescribeProducersRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDescribeProducersResponse()
	topics := s.topicsFor(ctx, identity.Consume)
	for i := range q.Topics {
		t := kmsg.NewDescribeProducersResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.find(t.Topic)
		for _, number := range q.Topics[i].Partitions {
			p := kmsg.NewDescribeProducersResponseTopicPartition()
			p.Partition, p.ErrorCode = number, code
			if code == errcode.None && !found.has(number) {
				p.ErrorCode = errcode.UnknownTopicOrPartition
			}
			if p.ErrorCode == errcode.None && found.made() {
				err := s.o.Materializer.Producers(found.partition(number), func(of kafkastate.Producer) {
					p.ActiveProducers = append(p.ActiveProducers, describeProducer(of))
				})
				if err != nil {
					p.ErrorCode = errcode.Storage
				}
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r, nil
}

func describeProducer(of kafkastate.Producer) kmsg.DescribeProducersResponseTopicPartitionActiveProducer {
	p := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
	p.ProducerID, p.ProducerEpoch, p.LastSequence = of.ID, int32(of.Epoch), of.LastSequence
	p.LastTimestamp, p.CoordinatorEpoch, p.CurrentTxnStartOffset = of.Used/1000, -1, -1
	if of.InTransaction {
		p.CurrentTxnStartOffset = int64(of.First)
	}
	return p
}
