package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// The requests are sent without waiting for answers, so several of them share a log entry.
func TestRowsOfATransactionKeepTheirOrder(t *testing.T) {
	t.Parallel()
	const batches, partitions = 60, 3
	k := startStack(t, nil)
	k.createTable("a", "t", partitions, 1, column("id", datum.BigInt), column("v", datum.BigInt))
	k.mustRun("InitProducerID v5 TransactionalID=id TransactionTimeoutMillis=600000")
	producer, w := k.known("id").ProducerID, k.dial()
	q := kmsg.NewPtrProduceRequest()
	q.Version, q.Acks, q.TransactionID = 12, -1, new("id")
	for i := range int32(batches) {
		b := rowBatch(producer, i/partitions, fmt.Sprintf(`{"id":1,"v":%d}`, i))
		b[batchAttributes+1] |= 0x10 // transactional
		recordbatch.SetMaxTimestamp(b, 1000)
		p := kmsg.ProduceRequestTopicPartition{Partition: i % partitions, Records: b}
		q.Topics = []kmsg.ProduceRequestTopic{{Topic: "a.t", Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
		w.request(q)
	}
	for i := range int32(batches) {
		if r := receive[*kmsg.ProduceResponse](w, q, i+1).Topics[0].Partitions[0]; r.ErrorCode != errcode.None {
			t.Fatalf("batch %d: code %d", i, r.ErrorCode)
		}
	}
	k.mustRun(fmt.Sprintf("EndTxn v5 TransactionalID=id ProducerID=%d ProducerEpoch=0 Commit=true", producer))
	c := k.client(kgo.ConsumeTopics("a.t"))
	for i := 0; i < batches; {
		fetches := c.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			if want := fmt.Sprintf(`{"id":1,"v":%d}`, i); string(r.Value) != want {
				t.Fatalf("change %d is %s", i, r.Value)
			}
			i++
		}
	}
}
