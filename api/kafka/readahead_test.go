package kafka

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/ddl"
)

// fetchOf asks for the records of a topic's partition 0 from an offset on, at most a megabyte.
func fetchOf(t *testing.T, b *kgo.Broker, topic string, offset int64) *kmsg.FetchResponseTopicPartition {
	t.Helper()
	q := kmsg.NewPtrFetchRequest()
	q.MaxBytes, q.SessionEpoch, q.MinBytes = 1<<20, -1, 1
	part := kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.PartitionMaxBytes = offset, 1<<20
	one := kmsg.NewFetchRequestTopic()
	one.Topic, one.Partitions = topic, []kmsg.FetchRequestTopicPartition{part}
	q.Topics = []kmsg.FetchRequestTopic{one}
	r := must(b.RetriableRequest(t.Context(), q))(t).(*kmsg.FetchResponse)
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		t.Fatalf("the answer is %+v", r)
	}
	return &r.Topics[0].Partitions[0]
}

// offsetsOf returns the first offset of a response's batches and the one behind them.
func offsetsOf(t testing.TB, p *kmsg.FetchResponseTopicPartition) (first, next int64) {
	t.Helper()
	first = -1
	for rest := p.RecordBatches; len(rest) > 0; {
		var b kmsg.RecordBatch
		if err := b.ReadFrom(rest); err != nil {
			t.Fatal(err)
		}
		if first < 0 {
			first = b.FirstOffset
		} else if b.FirstOffset != next {
			t.Fatalf("offset %d follows %d", b.FirstOffset, next)
		}
		next = b.FirstOffset + int64(b.NumRecords)
		rest = rest[12+b.Length:]
	}
	return first, next
}

// While a client reads a response, the next one is gathered. It gets it when it asks for that, and
// what is true now when it asks for something else or things have changed.
func TestReadingAhead(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	c := k.client(kgo.DefaultProduceTopic("long"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(200_000))
	const records, size = 400, 10_000
	for i := range records {
		c.Produce(t.Context(), kgo.SliceRecord(bytes.Repeat([]byte{byte(i)}, size)), nil)
	}
	if err := c.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	b := c.Broker(1)
	waiting := func() bool { return k.server.fetch.Stats().ReadAheadBytes > 0 }

	next := int64(0)
	for next < records {
		first, end := offsetsOf(t, fetchOf(t, b, "long", next))
		if first > next || end <= next {
			t.Fatalf("from offset %d on come records %d to %d", next, first, end)
		}
		if next = end; next < records/2 {
			eventually(t, "the next response is gathered", waiting)
		}
	}
	eventually(t, "nothing is gathered behind the end", func() bool { return !waiting() })

	_, end := offsetsOf(t, fetchOf(t, b, "long", 0))
	if first, _ := offsetsOf(t, fetchOf(t, b, "long", records-5)); first > records-5 || first <= end {
		t.Errorf("a fetch of other records than expected gives offset %d", first)
	}

	_, end = offsetsOf(t, fetchOf(t, b, "long", 0))
	deleted := kmsg.NewPtrDeleteRecordsRequest()
	topic, part := kmsg.NewDeleteRecordsRequestTopic(), kmsg.NewDeleteRecordsRequestTopicPartition()
	part.Offset = records
	topic.Topic, topic.Partitions = "long", []kmsg.DeleteRecordsRequestTopicPartition{part}
	deleted.Topics = []kmsg.DeleteRecordsRequestTopic{topic}
	must(deleted.RequestWith(t.Context(), c))(t)
	if code := fetchOf(t, b, "long", end).ErrorCode; code != kerr.OffsetOutOfRange.Code {
		t.Errorf("records that are deleted meanwhile are answered with code %d", code)
	}
	eventually(t, "what nobody asks for is given up", func() bool { return !waiting() })
}

// Responses end within the frames of a table's log, and the next ones go on there.
func TestReadingAheadInATable(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	const rows, each = 30_000, 5000
	table := k.sensors(1)
	for first := int64(0); first < rows; first += each {
		k.putBatch(table, first, each)
	}
	for _, most := range []int32{minReadAhead / 4, 2 * minReadAhead} {
		c := k.client(kgo.ConsumeTopics("iot.sensors"), kgo.FetchMaxPartitionBytes(most))
		for next := int64(0); next < rows; {
			fetches := c.PollFetches(t.Context())
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			for _, r := range fetches.Records() {
				if want := fmt.Sprintf(`{"id":%d,"name":"batch","heat":0.5}`, next); r.Offset != next || string(r.Value) != want {
					t.Fatalf("responses of %d bytes: offset %d has %s, want %s", most, r.Offset, r.Value, want)
				}
				next++
			}
		}
	}
}

func TestReadingAheadInParallel(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	k := startStack(t, nil)
	const rows, each, partitions = 160_000, 10_000, 5
	table := k.sensors(partitions)
	for first := int64(0); first < rows; first += each {
		k.putBatch(table, first, each)
	}
	for _, most := range []int32{2 * rowsPerFetch, 50 << 20} {
		c := k.client(kgo.ConsumeTopics("iot.sensors"), kgo.FetchMaxPartitionBytes(rowsPerFetch/2), kgo.FetchMaxBytes(most))
		var next [partitions]int64
		for seen := map[string]bool{}; len(seen) < rows; {
			fetches := c.PollFetches(t.Context())
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			for _, r := range fetches.Records() {
				key := string(r.Key)
				if seen[key] || r.Offset != next[r.Partition] || string(r.Value) != `{"id":`+key+`,"name":"batch","heat":0.5}` {
					t.Fatalf("responses of %d bytes: partition %d has %s at offset %d, want offset %d", most, r.Partition, r.Value, r.Offset, next[r.Partition])
				}
				seen[key], next[r.Partition] = true, r.Offset+1
			}
		}
	}
}

// Each partition gets a turn when one fills a response, whether or not the client rotates them.
func TestReadingAheadIsFair(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	const partitions, most = 2, 2 * minReadAhead
	k.putBatch(k.sensors(partitions), 0, 30_000)
	for rotation := range int32(2) {
		b := k.client().Broker(1)
		var next, served [partitions]int64
		for turn := range int32(3 * partitions) {
			q := kmsg.NewPtrFetchRequest()
			q.MaxBytes, q.SessionEpoch, q.Topics = most, -1, []kmsg.FetchRequestTopic{{Topic: "iot.sensors"}}
			for i := range int32(partitions) {
				part := kmsg.NewFetchRequestTopicPartition()
				part.Partition = (i + rotation*turn) % partitions
				part.FetchOffset, part.PartitionMaxBytes = next[part.Partition], most
				q.Topics[0].Partitions = append(q.Topics[0].Partitions, part)
			}
			for _, p := range must(b.RetriableRequest(t.Context(), q))(t).(*kmsg.FetchResponse).Topics[0].Partitions {
				if len(p.RecordBatches) > most/2 {
					_, next[p.Partition] = offsetsOf(t, &p)
					served[p.Partition]++
				}
			}
		}
		if served != [partitions]int64{3, 3} {
			t.Errorf("rotation %d: the partitions filled %v responses, want 3 each", rotation, served)
		}
	}
}

func TestAlternatingFetchesAreFair(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.putBatch(k.sensors(4), 0, 100)
	b := k.client().Broker(1)
	var served [4]int
	for turn := range 12 {
		q := sensorFetch([][]int32{{0, 1}, {2, 3}, {1, 0}, {3, 2}}[turn%4]...)
		q.MaxBytes = 1
		for _, p := range must(b.RetriableRequest(t.Context(), q))(t).(*kmsg.FetchResponse).Topics[0].Partitions {
			served[p.Partition] += min(1, len(p.RecordBatches))
		}
	}
	if served != [4]int{3, 3, 3, 3} {
		t.Errorf("the partitions filled %v responses, want 3 each", served)
	}
}

// sensorFetch returns a request for the start of each partition, without a session.
func sensorFetch(partitions ...int32) *kmsg.FetchRequest {
	q := kmsg.NewPtrFetchRequest()
	q.SessionEpoch, q.Topics = -1, []kmsg.FetchRequestTopic{{Topic: "iot.sensors"}}
	for _, id := range partitions {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.PartitionMaxBytes = id, 1<<20
		q.Topics[0].Partitions = append(q.Topics[0].Partitions, part)
	}
	return q
}

// watchedLog records that a fetch has begun to wait.
type watchedLog struct {
	Log
	waiting atomic.Bool
}

func (l *watchedLog) AfterEnd(p log.Partition, end log.Offset, f func()) (func(), error) {
	l.waiting.Store(true)
	return l.Log.AfterEnd(p, end, f)
}

func TestWaitingFetchOmitsADroppedColumn(t *testing.T) {
	t.Parallel()
	watched, now := &watchedLog{}, clock.NewManual(time.Now())
	k := startStack(t, func(o *Options) { watched.Log, o.Log, o.Clock = o.Log, watched, now })
	table := k.createTable("iot", "sensors", 1, 1, column("id", datum.BigInt), column("name", datum.Text), column("secret", datum.Text))
	produce := func(format string, size int) {
		row := &kgo.Record{Topic: "iot.sensors", Value: fmt.Appendf(nil, format, strings.Repeat("x", size))}
		must(row, k.client().ProduceSync(t.Context(), row).FirstErr())(t)
	}
	produce(`{"id":1,"secret":%q}`, 1500)
	b, q := k.client().Broker(1), sensorFetch(0)
	q.MinBytes, q.MaxWaitMillis = 2000, 60_000
	var reply kmsg.Response
	done := make(chan error, 1)
	go func() {
		var err error
		reply, err = b.RetriableRequest(t.Context(), q)
		done <- err
	}()
	eventually(t, "the fetch waits", watched.waiting.Load)
	a := ddl.Alter(table)
	must(a, a.DropColumn("secret"))(t)
	k.write(must(ddl.Edit(k.state.Catalog()).ReplaceTable(a.Table(), 1).Result())(t))
	now.Move(2 * rereadAfter)
	watched.waiting.Store(false)
	produce(`{"id":2,"name":%q}`, 600) // enough only with the dropped column
	eventually(t, "the fetch waits again", func() bool { return watched.waiting.Load() || len(done) > 0 })
	produce(`{"id":3,"name":%q}`, 2000)
	must(q, <-done)(t)
	if got := reply.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches; len(got) < 2000 || bytes.Contains(got, []byte(`"secret"`)) {
		t.Errorf("got %.200q, want 2000 bytes without the dropped column", got)
	}
}

func TestDropEndsAWaitingFetch(t *testing.T) {
	t.Parallel()
	watched, now := &watchedLog{}, clock.NewManual(time.Now())
	k := startStack(t, func(o *Options) { watched.Log, o.Log, o.Clock = o.Log, watched, now })
	table := k.sensors(1)
	k.putBatch(table, 0, 1)
	b, q := k.client().Broker(1), sensorFetch(0)
	q.MinBytes, q.MaxWaitMillis = 2000, 3_600_000
	var reply kmsg.Response
	done := make(chan error, 1)
	go func() {
		var err error
		reply, err = b.RetriableRequest(t.Context(), q)
		done <- err
	}()
	eventually(t, "the fetch waits", watched.waiting.Load)
	now.Move(2 * rereadAfter)
	k.write(must(ddl.Edit(k.state.Catalog()).DropTable(table, false).Result())(t))
	k.putBatch(k.sensors(1), 0, 2)
	eventually(t, "the fetch ends", func() bool { return len(done) > 0 })
	must(q, <-done)(t)
	got := reply.(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if got.ErrorCode != errcode.UnknownTopicOrPartition || got.HighWatermark != -1 || len(got.RecordBatches) > 0 {
		t.Errorf("got %+v, want an unknown topic", got)
	}
}

func TestReadingAheadOmitsADroppedColumn(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	table := k.sensors(1)
	k.putBatch(table, 0, 25_000)
	b := k.client().Broker(1)
	_, next := offsetsOf(t, fetchOf(t, b, "iot.sensors", 0))
	a := ddl.Alter(table)
	must(a, a.DropColumn("heat"))(t)
	k.write(must(ddl.Edit(k.state.Catalog()).ReplaceTable(a.Table(), 1).Result())(t))
	if got := fetchOf(t, b, "iot.sensors", next).RecordBatches; !bytes.Contains(got, []byte(`"name"`)) || bytes.Contains(got, []byte(`"heat"`)) {
		t.Errorf("got %.200q, want rows without the dropped column", got)
	}
}

// A short response does not make those behind it short.
func TestReadingAheadFillsResponses(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	c := k.client(kgo.DefaultProduceTopic("uneven"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, size := range []int{400_000, 900_000, 100_000, 500_000, 500_000, 500_000} { // a batch each
		must(c.ProduceSync(t.Context(), kgo.SliceRecord(make([]byte, size))).First())(t)
	}
	for _, want := range [][2]int64{{0, 1}, {1, 3}, {3, 5}, {5, 6}} {
		if first, next := offsetsOf(t, fetchOf(t, c.Broker(1), "uneven", want[0])); first != want[0] || next != want[1] {
			t.Errorf("a megabyte from offset %d on has records %d to %d, want up to %d", want[0], first, next, want[1])
		}
	}
}
