package kafka

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Positions in the header of a batch.
const (
	batchLength     = 8
	batchEpoch      = 12
	batchAttributes = 21
)

// oneRecord makes a batch of one record of a producer, -1 for one that is not idempotent.
func oneRecord(producer int64, sequence int32) []byte {
	r := kmsg.Record{Value: []byte{byte(sequence)}}
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		Magic: 2, ProducerID: producer, FirstSequence: sequence, NumRecords: 1, Records: r.AppendTo(nil), FirstTimestamp: now, MaxTimestamp: now,
	}
	raw := b.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[batchLength:], uint32(len(raw)-batchEpoch))
	recordbatch.SetMaxTimestamp(raw, now) // and the checksum
	return raw
}

// A producer that does not wait for answers has its batches written once and in order, more at a
// time than the disk is written to.
func TestProducersSendAhead(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	if err := (definitions{k}).CreateTopic(t.Context(), catalog.TopicChange{Name: "ahead", Topic: catalog.Topic{Partitions: 1}}); err != nil {
		t.Fatal(err)
	}
	offset := int64(0)
	for _, producer := range []int64{7, -1} {
		w := k.dial()
		q := kmsg.NewPtrProduceRequest()
		q.Version, q.Acks = 9, -1
		const n = 200

		go func() {
			for i := range int32(n) {
				p := kmsg.ProduceRequestTopicPartition{Records: oneRecord(producer, i)}
				q.Topics = []kmsg.ProduceRequestTopic{{Topic: "ahead", Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
				w.request(q)
			}
		}()
		for i := range int32(n) {
			r := receive[*kmsg.ProduceResponse](w, q, i+1).Topics[0].Partitions[0]
			if r.ErrorCode != errcode.None || r.BaseOffset != offset {
				t.Fatalf("producer %d, batch %d: %+v, want offset %d", producer, i, r, offset)
			}
			offset++
		}
	}
}
