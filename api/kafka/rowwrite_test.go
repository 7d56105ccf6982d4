package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

// rowBatch is a batch with the numbers of an idempotent producer; values are records without a key.
func rowBatch(producer int64, sequence int32, values ...string) []byte {
	var records []recordbatch.Record
	for _, v := range values {
		records = append(records, recordbatch.Record{Timestamp: 1000, Value: []byte(v)})
	}
	b := recordbatch.New(records)
	if producer >= 0 {
		binary.BigEndian.PutUint64(b[43:], uint64(producer))
		binary.BigEndian.PutUint16(b[51:], 0)
		binary.BigEndian.PutUint32(b[53:], uint32(sequence))
		recordbatch.SetMaxTimestamp(b, 1000) // which corrects the checksum
	}
	return b
}

// produce sends one batch and returns the answer.
func (w *wire) produce(topic string, partition int32, batch []byte) kmsg.ProduceResponseTopicPartition {
	q := kmsg.NewPtrProduceRequest()
	q.Version, q.Acks = 9, -1
	t, p := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	t.Topic, p.Partition, p.Records = topic, partition, batch
	t.Partitions = append(t.Partitions, p)
	q.Topics = append(q.Topics, t)
	return exchange[*kmsg.ProduceResponse](w, q).Topics[0].Partitions[0]
}

// consumed returns n records of a topic, as key and value, in any order.
func (k *stack) consumed(topic string, n int) []string {
	k.t.Helper()
	c := k.client(kgo.ConsumeTopics(topic))
	var all []string
	for len(all) < n {
		fetches := c.PollFetches(k.t.Context())
		if err := fetches.Err(); err != nil {
			k.t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { all = append(all, string(r.Key)+" "+string(r.Value)) })
	}
	slices.Sort(all)
	return all
}

// Records are rows: they replace those with their key, a null deletes, and what a topic gives can be
// written to another one.
func TestProduceRows(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.sensors(2)
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		c := k.client(kgo.ProducerBatchCompression(codec))
		err := c.ProduceSync(t.Context(),
			&kgo.Record{Topic: "iot.sensors", Key: []byte("1"), Value: []byte(`{"id":1,"name":"a","heat":1}`)},
			&kgo.Record{Topic: "iot.sensors", Key: []byte("1"), Value: []byte(`{"heat":2.5}`)},
			&kgo.Record{Topic: "iot.sensors", Key: []byte("2"), Value: []byte(`{"id":2,"name":"` + strings.Repeat("b", 300) + `"}`)},
			&kgo.Record{Topic: "iot.sensors", Key: []byte("2")},
			&kgo.Record{Topic: "iot.sensors", Key: []byte("3")}, // there is none
		).FirstErr()
		if err != nil {
			t.Fatal(err)
		}
	}
	all := k.consumed("iot.sensors", 20)
	if all[0] != "1 {\"id\":1,\"name\":\"a\",\"heat\":1}" || all[5] != "1 {\"id\":1,\"name\":null,\"heat\":2.5}" || all[10] != "2 " || len(all) != 20 {
		t.Errorf("%q", all)
	}
	for i, suffix := range []string{"", ".changes", ".avro", ".protobuf", ".jsonschema"} {
		name := fmt.Sprintf("copy%d", i)
		k.createTable("iot", name, 3, 1, column("id", datum.BigInt), column("name", datum.Text), column("heat", datum.Double))
		c := k.client(kgo.ConsumeTopics("iot.sensors" + suffix))
		for n := 0; n < 20; {
			fetches := c.PollFetches(t.Context())
			fetches.EachRecord(func(r *kgo.Record) {
				n++
				if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "iot." + name, Key: r.Key, Value: r.Value}).FirstErr(); err != nil {
					t.Errorf("%s: %v", r.Value, err)
				}
			})
		}
		if got := k.consumed("iot."+name, 20); !slices.Equal(got, all) {
			t.Errorf("the copy of iot.sensors%s has %q", suffix, got)
		}
	}
}

// A row of a stream lies in the partition that its producer names, at the offset that it is told.
func TestProduceToStreams(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	events := k.createTable("default", "events", 3, 0, column("n", datum.BigInt))
	w := k.dial()
	for i := range int64(2) {
		if r := w.produce("events", 2, rowBatch(-1, 0, `{"n":1}`, `{"n":2}`)); r.ErrorCode != errcode.None || r.BaseOffset != 2*i {
			t.Errorf("%+v", r)
		}
	}
	if end := k.log.End(log.Partition{Table: events.ID, ID: 2}); end != 4 {
		t.Errorf("the partition ends at %d", end)
	}
	if r := w.produce("events", 3, rowBatch(-1, 0, `{"n":1}`)); r.ErrorCode != errcode.UnknownTopicOrPartition {
		t.Errorf("a partition that is not there: %+v", r)
	}
}

// A batch that an idempotent producer sends twice is written once, and one that comes too early is
// refused, also after a restart.
func TestIdempotentProducersOfRows(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	events := k.createTable("iot", "events", 1, 0, column("n", datum.BigInt))
	for range 2 {
		w := k.dial()
		for sequence := int32(0); sequence < 6; sequence += 2 {
			for range 2 {
				if r := w.produce("iot.events", 0, rowBatch(7, sequence, `{"n":1}`, `{"n":2}`)); r.ErrorCode != errcode.None || r.BaseOffset != int64(sequence) {
					t.Errorf("sequence %d: %+v", sequence, r)
				}
			}
		}
		if r := w.produce("iot.events", 0, rowBatch(7, 8, `{"n":1}`)); r.ErrorCode != errcode.OutOfOrderSequence {
			t.Errorf("after a gap: %+v", r)
		}
		k.restart()
	}
	if end := k.log.End(log.Partition{Table: events.ID}); end != 6 {
		t.Errorf("%d rows", end)
	}
}

// Bad records refuse their batch, and the producer is told which they are and why.
func TestBadRecords(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	sensors := k.sensors(1)
	w := k.dial()
	r := w.produce("iot.sensors", 0, rowBatch(-1, 0, `{"id":1}`, `{"id":2,"heat":"hot"}`, `{"id":3}`, `{"name":"x"}`))
	if r.ErrorCode != errcode.InvalidRecord || r.BaseOffset != -1 || len(r.ErrorRecords) != 2 || r.ErrorRecords[0].RelativeOffset != 1 || r.ErrorRecords[1].RelativeOffset != 3 {
		t.Fatalf("%+v", r)
	}
	if said := *r.ErrorMessage; !strings.Contains(said, "record 2 of 4") || !strings.Contains(said, `"heat"`) || !strings.Contains(said, "1 more") {
		t.Errorf("the message is %q", said)
	}
	if said := *r.ErrorRecords[1].ErrorMessage; !strings.Contains(said, `"id"`) {
		t.Errorf("the record's message is %q", said)
	}
	// What the state refuses is a bad record too.
	r = w.produce("iot.sensors", 0, rowBatch(7, 0, `{"id":1}`, `{"id":2,"_version":5}`))
	if r.ErrorCode != errcode.InvalidRecord || len(r.ErrorRecords) != 1 || r.ErrorRecords[0].RelativeOffset != 1 {
		t.Errorf("%+v", r)
	}
	if end := k.log.End(log.Partition{Table: sensors.ID}); end != 0 {
		t.Errorf("%d rows of bad batches", end)
	}
	err := k.client().ProduceSync(t.Context(), &kgo.Record{Topic: "iot.sensors", Value: []byte("hello")}).FirstErr()
	if !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("a client is told %v", err)
	}
}

// A table may have its bad records aside: they are in a topic as they came, with the reason.
func TestDeadLetters(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	def := k.createTable("iot", "sensors", 1, 1, column("id", datum.BigInt), column("heat", datum.Double))
	a := ddl.Alter(def)
	a.Options().DeadLetters = true
	k.write(must(ddl.Edit(k.state.Catalog()).ReplaceTable(a.Table(), 1).Result())(t))
	w := k.dial()
	for range 2 { // sent again
		r := w.produce("iot.sensors", 0, rowBatch(7, 0, `{"id":1}`, `hello`, `{"id":2}`, `{"id":3,"_version":5}`))
		if r.ErrorCode != errcode.None {
			t.Fatalf("%+v, %s", r, *r.ErrorMessage)
		}
	}
	if r := w.produce("iot.sensors", 0, rowBatch(7, 4, `bye`)); r.ErrorCode != errcode.None { // no row at all
		t.Errorf("%+v", r)
	}
	if r := w.produce("iot.sensors", 0, rowBatch(7, 5, `{"id":4}`)); r.ErrorCode != errcode.None || r.BaseOffset != 2 {
		t.Errorf("%+v", r)
	}
	if end := k.log.End(log.Partition{Table: def.ID}); end != 3 {
		t.Errorf("%d rows", end)
	}
	topic := must(k.state.Catalog().Table(catalog.TopicNamespace, "iot.sensors.dead_letters"))(t)
	if end := k.log.End(topic.BatchPartition(0)); end != 3 {
		t.Errorf("%d dead letters", end)
	}
	c := k.client(kgo.ConsumeTopics("iot.sensors.dead_letters"))
	var said []string
	for len(said) < 3 {
		c.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
			said = append(said, fmt.Sprintf("%s: %s %s", r.Value, r.Headers[0].Key, r.Headers[0].Value))
		})
	}
	for i, want := range []string{"hello: kalam.reason the value is no row", `{"id":3,"_version":5}: kalam.reason key`, "bye: kalam.reason"} {
		if !strings.HasPrefix(said[i], want) {
			t.Errorf("letter %d is %q, want %q", i, said[i], want)
		}
	}
}
