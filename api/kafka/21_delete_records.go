package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
)

func (s *Server) deleteRecordsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DeleteRecords", min: 0, max: 2,
		layout: "(str (i32 i64)) i32",
	}, kmsg.NewPtrDeleteRecordsRequest, s.serveDeleteRecords)
}

func (s *Server) serveDeleteRecords(ctx context.Context, _ *peer, q *kmsg.DeleteRecordsRequest) (kmsg.Response, error) {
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
	return r, nil
}

// deleteRecords returns where the partition begins then. The offset -1 stands for its end.
func (s *Server) deleteRecords(ctx context.Context, t *topic, partition int32, before int64) (int64, errcode.Code) {
	if !t.has(partition) {
		return -1, errcode.UnknownTopicOrPartition
	}
	if t.made() && !t.table.Topic.Deletes() { // as in Kafka: it is to have the newest record of every key
		return -1, errcode.PolicyViolation
	}
	at := t.partition(partition)
	if before == -1 {
		before = int64(s.o.Log.End(at))
	}
	if before < 0 || before > int64(s.o.Log.End(at)) {
		return -1, errcode.OffsetOutOfRange
	}
	b := &mutation.Batch{Mutations: []mutation.Mutation{kafkarecord.PublishDelete(t.table, partition, log.Offset(before))}}
	b.Propose.FreesSpace = true
	if _, err := s.publishBatch(ctx, b); err != nil {
		code, _ := topicError(err)
		return -1, code
	}
	return int64(s.startOf(t, at)), errcode.None
}

// startOf is the first offset that consumers find.
func (s *Server) startOf(t *topic, at log.Partition) log.Offset {
	start := s.o.Log.Start(at)
	var deleted log.Offset
	var err error
	if t.made() {
		deleted, err = s.o.Materializer.Deleted(at)
	} else if start > 0 && s.o.Archive != nil {
		start, err = s.startOfFiles(t.table, at)
	}
	if err != nil {
		s.o.Logger.Error("kafka: where a partition begins cannot be read", "topic", t.name, "error", err)
	}
	return max(start, deleted)
}
