package flusher

import (
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
)

// recordOf makes a batch of one record, which a producer sends in a transaction if it has an id.
func recordOf(producer int64, value string) []byte {
	r := kmsg.Record{Value: []byte(value)}
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	b := kmsg.RecordBatch{Magic: 2, ProducerID: producer, NumRecords: 1, Records: r.AppendTo(nil)}
	if producer >= 0 {
		b.Attributes = 0x10
	}
	return b.AppendTo(nil)
}

// The batches of a topic leave the log once no row that is kept refers to them: those of a
// transaction stay until its rows, which came with its commit, have gone too.
func TestBatchesLeaveTheLog(t *testing.T) {
	t.Parallel()
	n := openNode(t, t.TempDir())
	ms, err := ddl.Edit(n.m.Catalog()).CreateNamespace(catalog.TopicNamespace, 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	def := catalog.NewTopicTable("events", catalog.Topic{Partitions: 1})
	def.Options.Age = limit.Duration(1)
	topic, ms, err := ddl.Edit(n.m.Catalog()).CreateTable(def, 1)
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	batches, rows := topic.BatchPartition(0), log.Partition{Table: topic.ID}
	enforcer := n.flusher.newRetention()
	pass := func(wantRows, wantBatches log.Offset) {
		t.Helper()
		if s, err := flushAndWait(t, n.flusher, topic); err != nil || s.State != job.Completed {
			t.Fatalf("%+v, %v", s, err)
		}
		if err := enforcer.Enforce(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
		if r, b := n.log.Start(rows), n.log.Start(batches); r != wantRows || b != wantBatches {
			t.Errorf("rows begin at %d and batches at %d, want %d and %d", r, b, wantRows, wantBatches)
		}
	}
	n.write(kafkarecord.PublishBatch(topic, 0, recordOf(-1, "a")))
	n.write(kafkarecord.PublishBatch(topic, 0, recordOf(7, "in a transaction")))
	n.write(kafkarecord.PublishBatch(topic, 0, recordOf(-1, "b")))
	pass(2, 1)
	n.write(kafkarecord.PublishMarker(topic, 0, recordbatch.Marker(7, 0, true, 0, 0)))
	records, err := n.log.Read(rows, 2, 1<<20)
	if err != nil || len(records) != 1 {
		t.Fatalf("the transaction's row: %v, %v", records, err)
	}
	pass(3, 4)
	if _, err := n.log.Read(batches, 1, 1); !problem.Is(err, problem.Trimmed) {
		t.Errorf("a batch that has left the log: %v", err)
	}
	for i := range 120 { // idle producers are forgotten, and what ended long ago
		n.write(kafkarecord.PublishBatch(topic, 0, recordOf(int64(100+i), strconv.Itoa(i))), kafkarecord.PublishMarker(topic, 0, recordbatch.Marker(int64(100+i), 0, false, 0, 0)))
	}
	n.write(kafkarecord.PublishBatch(topic, 0, recordOf(-1, "c")))
	pass(4, 245)
	pass(4, 245)
	n.write(kafkarecord.PublishBatch(topic, 0, recordOf(-1, "d")))
	n.write(kafkarecord.PublishBatch(topic, 0, recordOf(-1, "e")), kafkarecord.PublishBatch(topic, 0, recordOf(-1, "f"))) // one entry goes as a whole
	kept := *topic
	kept.Options.Age = limit.Unlimited
	ms, err = ddl.Edit(n.m.Catalog()).ReplaceTable(&kept, 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	topic = n.m.Catalog().TableByID(topic.ID)
	n.write(kafkarecord.PublishDelete(topic, 0, 247))
	pass(5, 246)
	forget, err := n.m.Forget(topic, 0, 10_000)
	if err != nil || len(forget) != 0 {
		t.Errorf("%d mutations forget the rest, %v", len(forget), err)
	}
}

func TestEmptyCleanupPolicyKeepsAllRecords(t *testing.T) {
	t.Parallel()
	n := openNode(t, t.TempDir())
	ms, err := ddl.Edit(n.m.Catalog()).CreateNamespace(catalog.TopicNamespace, 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	for policy, wantStart := range map[string]log.Offset{"delete": 1, "": 0} {
		def := catalog.NewTopicTable("events"+policy, catalog.Topic{Partitions: 1, Config: map[string]string{catalog.CleanupPolicy: policy}})
		def.Options.Retention = limit.Retention{Age: 1, Bytes: 1}
		topic, ms, err := ddl.Edit(n.m.Catalog()).CreateTable(def, 1)
		if err != nil {
			t.Fatal(err)
		}
		n.write(ms...)
		n.write(kafkarecord.PublishBatch(topic, 0, recordOf(-1, "a")))
		if s, err := flushAndWait(t, n.flusher, topic); err != nil || s.State != job.Completed {
			t.Fatalf("%+v, %v", s, err)
		}
		if err := n.flusher.newRetention().Enforce(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
		if got := n.log.Start(topic.BatchPartition(0)); got != wantStart {
			t.Errorf("policy %q: the batches begin at %d, want %d", policy, got, wantStart)
		}
	}
}

func TestIdleProducersOfATableAreForgotten(t *testing.T) {
	t.Parallel()
	n := openNode(t, t.TempDir())
	def := people(1)
	def.Namespace, def.Kind = catalog.DefaultNamespace, catalog.Shared
	table, ms, err := ddl.Edit(n.m.Catalog()).CreateTable(def, 1)
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	for producer := range int64(100) {
		b := kmsg.RecordBatch{Magic: 2, ProducerID: producer, NumRecords: 1}
		n.write(kafkarecord.RowsSent(table, 0, b.AppendTo(nil)), person(&rig{ledger: &ledger{t: t}}, table, "ann", producer))
	}
	for _, idle := range []time.Duration{0, 2 * kafkastate.IdleProducers} {
		later := *n.flusher.node
		later.Clock = clock.NewManual(time.Now().Add(idle))
		if err := retention.New(&later, retention.Options{Retention: limit.Retention{Age: limit.Unlimited, Bytes: limit.Unlimited}}).Enforce(t.Context(), table); err != nil {
			t.Fatal(err)
		}
		if left, err := n.m.Forget(table, math.MaxInt64, 1000); err != nil || (len(left) == 0) != (idle > 0) {
			t.Errorf("after %s, %d partitions have producers: %v", idle, len(left), err)
		}
	}
}

func TestCompactedTopicLosesOldBatchesOnlyWithDelete(t *testing.T) {
	t.Parallel()
	n := openNode(t, t.TempDir())
	ms, err := ddl.Edit(n.m.Catalog()).CreateNamespace(catalog.TopicNamespace, 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	for policy, wantStart := range map[string]log.Offset{"compact,delete": 1, "compact": 0} {
		def := catalog.NewTopicTable("events"+strconv.Itoa(len(policy)), catalog.Topic{Partitions: 1, Config: map[string]string{catalog.CleanupPolicy: policy}})
		def.Options.Age = 1
		topic, ms, err := ddl.Edit(n.m.Catalog()).CreateTable(def, 1)
		if err != nil {
			t.Fatal(err)
		}
		n.write(ms...)
		n.write(kafkarecord.PublishBatch(topic, 0, keyed(-1, 0, "a=1")))
		if s, err := flushAndWait(t, n.flusher, topic); err != nil || s.State != job.Completed {
			t.Fatalf("%+v, %v", s, err)
		}
		if err := n.flusher.newRetention().Enforce(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
		if got := n.log.Start(topic.BatchPartition(0)); got != wantStart {
			t.Errorf("policy %q: the batches begin at %d, want %d", policy, got, wantStart)
		}
	}
}
