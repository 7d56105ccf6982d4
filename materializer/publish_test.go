package materializer

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
)

// topicLedger is a ledger with a topic of two partitions.
type topicLedger struct {
	*ledger
	topic *catalog.Table
}

func newTopicLedger(t *testing.T) topicLedger {
	l := newLedger(t)
	ms, err := ddl.Edit(l.m.Catalog()).CreateNamespace(catalog.TopicNamespace, 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	l.mustWrite(ms...)
	return topicLedger{l, l.createTable(catalog.NewTopicTable("server.schema.table", catalog.Topic{Partitions: 2}))}
}

// batch makes a batch of a producer with n records, whose values are its sequence numbers.
func batch(producer int64, epoch int16, sequence, n int32, transactional bool) []byte {
	var body []byte
	for i := range n {
		r := kmsg.Record{OffsetDelta: i, Value: fmt.Appendf(nil, "%d/%d", producer, sequence+i)}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		body = r.AppendTo(body)
	}
	b := kmsg.RecordBatch{
		Magic: 2, LastOffsetDelta: n - 1, ProducerID: producer, ProducerEpoch: epoch, FirstSequence: sequence, NumRecords: n, Records: body,
	}
	if transactional {
		b.Attributes = 0x10
	}
	return b.AppendTo(nil)
}

const valueColumn = 1 // of a topic's table

// rows returns the values that the topic's rows have, in the order of their offsets.
func (l topicLedger) rows(partition int) (all []string) {
	for _, c := range l.changes(log.Partition{Table: l.topic.ID, ID: log.PartitionID(partition)}) {
		row, err := l.topic.DecodeRow(c.New)
		if err != nil {
			l.t.Fatal(err)
		}
		all = append(all, row.Column(valueColumn).Str())
	}
	return all
}

func (l topicLedger) publish(partition int32, b []byte) log.Offset {
	l.t.Helper()
	return l.mustWrite(kafkarecord.PublishBatch(l.topic, partition, b)).Applied[0].Offset
}

// The log is told of the very bytes that it will be given, and of nothing if a payload has rows too.
func TestPackedNamesTheBatchesOfAPayload(t *testing.T) {
	l := newTopicLedger(t)
	first, second, marker := batch(9, 0, 0, 3, true), batch(-1, 0, 0, 200, false), []byte("a marker")
	mutations := []mutation.Mutation{kafkarecord.PublishBatch(l.topic, 1, first), kafkarecord.PublishDelete(l.topic, 0, 5), kafkarecord.PublishBatch(l.topic, 0, second), kafkarecord.PublishMarker(l.topic, 1, marker)}
	payload := mutation.EncodeBatch(&mutation.Batch{IdempotencyKey: "key", Caller: "ann", Mutations: mutations})
	var got, want []string
	for _, b := range l.m.Packed(payload) {
		got = append(got, fmt.Sprintf("%v %q", b.Partition, payload[b.From:b.To]))
	}
	for i, b := range [][]byte{first, second, marker} {
		want = append(want, fmt.Sprintf("%v %q", l.topic.BatchPartition(int32(1-i%2)), b))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
	mixed := mutation.EncodeBatch(&mutation.Batch{Mutations: append(mutations, mutation.Mutation{Op: mutation.Remove, Key: []byte("k"), Version: mutation.AnyVersion})})
	for _, other := range [][]byte{mixed, payload[:len(payload)-1], nil} {
		if got := l.m.Packed(other); got != nil {
			t.Errorf("%d bytes have %v", len(other), got)
		}
	}
}

func TestIdempotentProducer(t *testing.T) {
	l := newTopicLedger(t)
	for i, c := range []struct {
		epoch    int16
		sequence int32
		n        int32
		offset   log.Offset
		refused  problem.Code
	}{
		{0, 0, 3, 0, ""},
		{0, 3, 2, 3, ""},
		{0, 0, 3, 0, ""}, // sent again
		{0, 3, 2, 3, ""},
		{0, 6, 1, 0, kafkastate.OutOfSequence}, // 5 is missing
		{0, 5, 1, 5, ""},
		{0, 4, 1, 0, kafkastate.DuplicateSequence}, // a part of another batch
		{1, 7, 1, 0, kafkastate.OutOfSequence},     // a new epoch begins with 0
		{1, 0, 1, 6, ""},
		{0, 6, 1, 0, kafkastate.ProducerFenced},
	} {
		m := kafkarecord.PublishBatch(l.topic, 1, batch(9, c.epoch, c.sequence, c.n, false))
		if c.refused != "" {
			l.refused(c.refused, m)
		} else if got := l.mustWrite(m).Applied[0].Offset; got != c.offset {
			t.Errorf("case %d: offset %d, want %d", i, got, c.offset)
		}
	}
	if got, want := fmt.Sprint(l.rows(1)), "[9/0 9/1 9/2 9/3 9/4 9/5 9/0]"; got != want {
		t.Errorf("rows %s, want %s", got, want)
	}
	if got := l.publish(0, batch(9, 0, 17, 1, false)); got != 0 { // unknown there: its first batch is taken for the next
		t.Errorf("a batch of another partition has offset %d", got)
	}
}

// The second batch of a new producer may overtake the first, or the first be lost with a node. Taken
// for the first, it would make the other one look as if it had been written.
func TestNewProducerBeginsWithItsFirstBatch(t *testing.T) {
	l := newTopicLedger(t)
	l.now = time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC).UnixMicro()
	id := drafting.NewIDs(1).Snowflake(l.now)
	second := kafkarecord.PublishBatch(l.topic, 0, batch(id, 0, 2, 1, false))
	l.refused(kafkastate.OutOfSequence, second)
	if got := l.publish(0, batch(id, 0, 0, 2, false)); got != 0 {
		t.Errorf("the first batch has offset %d", got)
	}
	if got := l.mustWrite(second).Applied[0].Offset; got != 2 {
		t.Errorf("the second batch has offset %d", got)
	}
	later := l.createTable(catalog.NewTopicTable("later", catalog.Topic{Partitions: 1}))
	l.mustWrite(kafkarecord.PublishBatch(later, 0, batch(id, 0, 2, 1, false))) // there may have been another topic of this name
	l.now += kafkastate.IdleProducers.Microseconds()
	l.mustWrite(kafkarecord.PublishBatch(l.topic, 1, batch(id, 0, 2, 1, false))) // it may be forgotten
}

// What a transaction writes has its offsets at once, is a row once it commits, and never if it is
// aborted.
func TestTransactionsAsRows(t *testing.T) {
	l := newTopicLedger(t)
	p := l.topic.BatchPartition(0)
	stable := func(want log.Offset) {
		t.Helper()
		if got, err := l.m.StableEnd(p); err != nil || got != want {
			t.Errorf("stable up to %d, %v; want %d", got, err, want)
		}
	}
	l.publish(0, batch(1, 0, 0, 2, true))
	l.publish(0, batch(-1, -1, -1, 1, false))
	l.publish(0, batch(2, 0, 0, 1, true))
	l.publish(0, batch(1, 0, 2, 1, true))
	stable(0)
	if got := fmt.Sprint(l.rows(0)); got != "[-1/-1]" {
		t.Errorf("rows of open transactions: %s", got)
	}
	commit := kafkarecord.PublishMarker(l.topic, 0, recordbatch.Marker(1, 0, true, 0, 5))
	if a := l.mustWrite(commit).Applied[0]; !a.Done || a.Offset != 5 {
		t.Errorf("the marker is at %+v", a)
	}
	stable(3)
	if got := fmt.Sprint(l.rows(0)); got != "[-1/-1 1/0 1/1 1/2]" {
		t.Errorf("rows after the commit: %s", got)
	}
	l.mustWrite(commit) // again: there is nothing to end
	l.mustWrite(kafkarecord.PublishMarker(l.topic, 0, recordbatch.Marker(2, 1, false, 0, 5)))
	stable(7)
	l.refused(kafkastate.ProducerFenced, kafkarecord.PublishBatch(l.topic, 0, batch(2, 0, 1, 1, true)))
	var aborted []kafkastate.EndedTransaction
	if err := l.m.Aborted(p, 0, func(e kafkastate.EndedTransaction) { aborted = append(aborted, e) }); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(aborted); got != "[{2 3 6}]" {
		t.Errorf("aborted: %s", got)
	}
	if got := len(l.rows(0)); got != 4 {
		t.Errorf("%d rows after an abort", got)
	}
}

// A large transaction becomes rows in several steps, and its marker comes last.
func TestLargeTransaction(t *testing.T) {
	suite.Long(t)
	l := newTopicLedger(t)
	const records = 10_000
	batches := kafkastate.ReleaseBytes/len(batch(1, 0, 0, records, true)) + 2
	for i := range batches {
		l.publish(0, batch(1, 0, int32(i*records), records, true))
	}
	commit, steps := kafkarecord.PublishMarker(l.topic, 0, recordbatch.Marker(1, 0, true, 0, 5)), 1
	for !l.mustWrite(commit).Applied[0].Done {
		steps++
	}
	if steps != 2 || len(l.rows(0)) != batches*records {
		t.Errorf("%d rows after %d steps", len(l.rows(0)), steps)
	}
}

func TestTopicsAreNotWrittenAsTables(t *testing.T) {
	l := newTopicLedger(t)
	row := []datum.Value{{}, {}, {}, datum.IntOf(datum.TimestampTZ, 1)}
	m, err := l.topic.RowMutation(mutation.Insert, row)
	if err != nil {
		t.Fatal(err)
	}
	l.refused(problem.Unsupported, m)
	l.refused(problem.BadRequest, kafkarecord.PublishBatch(l.topic, 2, batch(-1, -1, -1, 1, false)))
}
