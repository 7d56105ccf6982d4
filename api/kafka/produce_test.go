package kafka

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// newClient returns a client of the stack that ends with the test.
func (k *stack) client(options ...kgo.Opt) *kgo.Client {
	k.t.Helper()
	c := must(kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(k.addr), kgo.AllowAutoTopicCreation()}, options...)...))(k.t)
	k.t.Cleanup(c.Close)
	return c
}

func TestProduceComesBackUnchanged(t *testing.T) {
	k := startStack(t, nil)
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		topic := fmt.Sprintf("my-topic.%v", codec)
		topic = string(bytes.Map(func(r rune) rune {
			if r >= '0' && r <= '9' || r == '.' || r == '-' || r >= 'a' && r <= 'z' {
				return r
			}
			return '_'
		}, []byte(topic)))
		c := k.client(kgo.ProducerBatchCompression(codec), kgo.ConsumeTopics(topic))
		var sent []*kgo.Record
		for i := range 100 {
			sent = append(sent, &kgo.Record{
				Topic: topic, Key: []byte{byte(i), 0xff}, Value: bytes.Repeat([]byte{byte(i)}, 100),
				Headers: []kgo.RecordHeader{{Key: "a", Value: []byte{0xfe}}, {Key: "a"}},
			})
		}
		if err := c.ProduceSync(t.Context(), sent...).FirstErr(); err != nil {
			t.Fatalf("%s: %v", topic, err)
		}
		n := 0
		for n < len(sent) {
			fetches := c.PollFetches(t.Context())
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				want := sent[n]
				if r.Offset != int64(n) || !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) || len(r.Headers) != 2 || r.Timestamp.UnixMilli() != want.Timestamp.UnixMilli() {
					t.Errorf("%s: record %d came back as %+v", topic, n, r)
				}
				n++
			})
		}
	}
}

// Times are looked up as producers set them, in whatever order.
func TestTimesOfProducers(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	c := k.client()
	for _, millis := range []int64{5000, 1000, 9000, 3000, 9000} {
		r := &kgo.Record{Topic: "times", Value: []byte("v"), Timestamp: time.UnixMilli(millis)}
		if err := c.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for asked, want := range map[int64][2]int64{
		0: {0, 5000}, 5000: {0, 5000}, 5001: {2, 9000}, 9000: {2, 9000}, 9001: {-1, -1}, timeMax: {2, 9000}, timeLatest: {5, -1}, timeEarliest: {0, -1},
	} {
		q, of := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopic()
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Timestamp, of.Topic = asked, "times"
		of.Partitions, q.Version = append(of.Partitions, p), 7
		q.Topics = append(q.Topics, of)
		r := exchange[*kmsg.ListOffsetsResponse](k.dial(), q).Topics[0].Partitions[0]
		if r.ErrorCode != 0 || [2]int64{r.Offset, r.Timestamp} != want {
			t.Errorf("at %d: %+v, want %v", asked, r, want)
		}
	}
	ahead := &kgo.Record{Topic: "times", Timestamp: time.Now().Add(2 * time.Hour)}
	if err := c.ProduceSync(t.Context(), ahead).FirstErr(); !errors.Is(err, kerr.InvalidTimestamp) {
		t.Errorf("a record of the future: %v", err)
	}
}

// A producer continues its sequence in a topic that was deleted and created again, if its earlier
// batches are known to be acknowledged.
func TestProducerOutlivesItsTopic(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.mustRun("topic t 1")
	w := k.dial()
	if r := w.produce("t", 0, rowBatch(7, 0, "a", "b")); r.ErrorCode != errcode.None {
		t.Fatalf("%+v", r)
	}
	k.mustRun("DeleteTopics v5 TopicNames=t\ntopic t 1")
	if r := w.produce("t", 0, rowBatch(7, 3, "d")); r.ErrorCode != errcode.OutOfOrderSequence {
		t.Errorf("a batch after a gap: %+v", r)
	}
	if r := w.produce("t", 0, rowBatch(7, 2, "c")); r.ErrorCode != errcode.None || r.BaseOffset != 0 {
		t.Errorf("the next batch: %+v", r)
	}
}
