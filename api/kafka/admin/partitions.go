package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
)

// DeleteRecords advances the start offsets of partitions.
func (s *Service) DeleteRecords(ctx context.Context, q *kmsg.DeleteRecordsRequest) *kmsg.DeleteRecordsResponse {
	r := kmsg.NewPtrDeleteRecordsResponse()
	for i := range q.Topics {
		t := kmsg.NewDeleteRecordsResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := s.ownTopic(ctx, t.Topic)
		for _, asked := range q.Topics[i].Partitions {
			p := kmsg.NewDeleteRecordsResponseTopicPartition()
			p.Partition, p.LowWatermark, p.ErrorCode = asked.Partition, -1, code
			if code == errcode.None {
				p.LowWatermark, p.ErrorCode = s.deleteRecords(ctx, found, asked.Partition, asked.Offset)
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

// deleteRecords returns the new start offset. The offset -1 means the end of the partition.
func (s *Service) deleteRecords(ctx context.Context, t *topic.Topic, partition int32, before int64) (int64, errcode.Code) {
	if !t.Has(partition) {
		return -1, errcode.UnknownTopicOrPartition
	}
	if t.HoldsBatches() && t.Table.Topic.Compacts() && !t.Table.Topic.Deletes() { // as in Kafka: it is to have the newest record of every key
		return -1, errcode.PolicyViolation
	}
	at := t.Partition(partition)
	end, code := s.servedOffset(t, func() log.Offset { return s.o.Log.End(at) })
	if code != errcode.None {
		return -1, code
	}
	if before == -1 {
		before = end
	}
	if before < 0 || before > end {
		return -1, errcode.OffsetOutOfRange
	}
	b := &mutation.Batch{Mutations: []mutation.Mutation{kafkarecord.PublishDelete(t.Table, partition, log.Offset(before))}}
	b.Propose.FreesSpace = true
	if _, err := s.o.Node.Write(ctx, b); err != nil {
		code, _ := protocol.ErrorFields(err)
		return -1, code
	}
	return s.servedOffset(t, func() log.Offset { return s.o.Offsets.Start(t, at) })
}

// servedOffset returns the result of read if this node serves t.
func (s *Service) servedOffset(t *topic.Topic, read func() log.Offset) (offset int64, _ errcode.Code) {
	err := s.o.Node.WhileServed(t.Table.ID, func() error {
		offset = int64(read())
		return nil
	})
	if err != nil {
		return -1, errcode.NotLeaderOrFollower
	}
	return offset, errcode.None
}

// DescribeProducers lists the producers that the partitions know.
func (s *Service) DescribeProducers(ctx context.Context, q *kmsg.DescribeProducersRequest) *kmsg.DescribeProducersResponse {
	r := kmsg.NewPtrDescribeProducersResponse()
	topics := s.o.Topics.For(ctx, identity.Consume)
	for i := range q.Topics {
		t := kmsg.NewDescribeProducersResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.Find(t.Topic)
		for _, number := range q.Topics[i].Partitions {
			p := kmsg.NewDescribeProducersResponseTopicPartition()
			p.Partition, p.ErrorCode = number, code
			if code == errcode.None && !found.Has(number) {
				p.ErrorCode = errcode.UnknownTopicOrPartition
			}
			if p.ErrorCode == errcode.None {
				p.ActiveProducers, p.ErrorCode = s.activeProducers(found, number)
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

func (s *Service) activeProducers(t *topic.Topic, number int32) (all []kmsg.DescribeProducersResponseTopicPartitionActiveProducer, _ errcode.Code) {
	err := s.o.Node.WhileServed(t.Table.ID, func() error {
		if all = nil; !t.HoldsBatches() {
			return nil
		}
		return s.o.Materializer.Producers(t.Partition(number), func(of kafkastate.Producer) { all = append(all, describeProducer(of)) })
	})
	switch {
	case node.IsElsewhere(err):
		return nil, errcode.NotLeaderOrFollower
	case err != nil:
		return nil, errcode.Storage
	}
	return all, errcode.None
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
