package flusher

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/kafkarecord"
)

// keyed makes a batch of records "key=value"; one without "=" is a tombstone.
func keyed(producer int64, sequence int32, records ...string) []byte {
	var body []byte
	for i, text := range records {
		key, value, ok := strings.Cut(text, "=")
		r := kmsg.Record{OffsetDelta: int32(i), Key: []byte(key)}
		if ok {
			r.Value = []byte(value)
		}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		body = r.AppendTo(body)
	}
	n := int32(len(records))
	b := kmsg.RecordBatch{
		Magic: 2, ProducerID: producer, FirstSequence: sequence, LastOffsetDelta: n - 1, NumRecords: n, Records: body,
		FirstTimestamp: time.Now().UnixMilli(), MaxTimestamp: time.Now().UnixMilli(),
	}
	if producer >= 0 {
		b.Attributes = 0x10
	}
	return b.AppendTo(nil)
}

// consume reads a partition as a consumer does, from an offset on.
func (n *node) consume(p log.Partition, from log.Offset) (all []string) {
	n.t.Helper()
	for from < n.log.End(p) {
		records, err := n.log.Read(p, from, 100)
		if err != nil || len(records) == 0 {
			n.t.Fatalf("read offset %d: %d records, %v", from, len(records), err)
		}
		for _, batch := range records {
			h, err := recordbatch.ReadHeader(batch.Data)
			if err != nil {
				n.t.Fatal(err)
			}
			from = batch.Offset + log.Offset(h.LastDelta) + 1
			err = recordbatch.Each(batch.Data, 1<<20, func(r *recordbatch.Record) error {
				if !h.Control {
					all = append(all, fmt.Sprintf("%d %s=%s", int(batch.Offset)+int(r.Delta), r.Key, r.Value))
				}
				return nil
			})
			if err != nil {
				n.t.Fatal(err)
			}
		}
	}
	return all
}

// A topic that is compact keeps the newest record of each key, with its offset, over restarts too.
func TestCompactTopic(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	small := func(o *log.Options) { o.SegmentBytes = 300 }
	n := openNode(t, dir, small)
	ms, err := ddl.Edit(n.m.Catalog()).CreateNamespace(catalog.TopicNamespace, 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	topic, ms, err := ddl.Edit(n.m.Catalog()).CreateTable(catalog.NewTopicTable("changelog", catalog.Topic{
		Partitions: 1, Config: map[string]string{catalog.CleanupPolicy: "compact"},
	}), 1)
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	p := topic.BatchPartition(0)
	n.write(kafkarecord.PublishBatch(topic, 0, keyed(-1, 0, "a=1", "b=1", "c=1")))
	n.write(kafkarecord.PublishBatch(topic, 0, keyed(-1, 0, "a=2", "b")))
	n.write(kafkarecord.PublishBatch(topic, 0, keyed(5, 0, "c=aborted")))
	n.write(kafkarecord.PublishMarker(topic, 0, recordbatch.Marker(5, 0, false, 0, 0)))
	for i := range 20 {
		n.write(kafkarecord.PublishBatch(topic, 0, keyed(-1, 0, fmt.Sprintf("n=%d", i))))
	}
	pass := func(ahead time.Duration) {
		t.Helper()
		if s, err := flushAndWait(t, n.flusher, topic); err != nil || s.State != job.Completed {
			t.Fatalf("%+v, %v", s, err)
		}
		if err := n.log.Checkpoint(t.Context()); err != nil {
			t.Fatal(err)
		}
		n.flusher.node.Clock = clock.Skewed{By: ahead}
		r := n.flusher.newRetention()
		if err := errors.Join(r.Enforce(t.Context(), topic), retention.NewTopicCompactor(n.flusher.newRetention()).CompactDue(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	all := n.consume(p, 0)
	if pass(0); !slices.Equal(n.consume(p, 0), all) {
		t.Errorf("compacted while rows refer to the batches: %q", n.consume(p, 0))
	}
	pass(2 * time.Hour)
	got := strings.Join(n.consume(p, 0), ", ")
	if !strings.HasPrefix(got, "2 c=1, 3 a=2, 4 b=, ") || !strings.HasSuffix(got, ", 26 n=19") || len(n.consume(p, 0)) > 8 {
		t.Errorf("after two hours: %s", got)
	}
	pass(48 * time.Hour)
	got = strings.Join(n.consume(p, 0), ", ")
	if !strings.HasPrefix(got, "2 c=1, 3 a=2, ") || strings.Contains(got, "b=") {
		t.Errorf("after two days: %s", got)
	}
	n.close()
	n = openNode(t, dir, small)
	if again := strings.Join(n.consume(p, 0), ", "); again != got {
		t.Errorf("after a restart: %s", again)
	}
	if from := n.consume(p, 1); from[0] != "2 c=1" {
		t.Errorf("from offset 1: %q", from)
	}
}

// compactedTopic is a compacted topic on its own node.
type compactedTopic struct {
	*node
	table     *catalog.Table
	compactor *retention.TopicCompactor
	ahead     time.Duration
}

func newCompactedTopic(t *testing.T, config map[string]string, o func(*log.Options)) *compactedTopic {
	n := openNode(t, t.TempDir(), o)
	ms, err := ddl.Edit(n.m.Catalog()).CreateNamespace(catalog.TopicNamespace, 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	config[catalog.CleanupPolicy] = "compact"
	table, ms, err := ddl.Edit(n.m.Catalog()).CreateTable(catalog.NewTopicTable("lagged", catalog.Topic{Partitions: 1, Config: config}), 1)
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	return &compactedTopic{node: n, table: table, compactor: retention.NewTopicCompactor(n.flusher.newRetention())}
}

// after appends records, compacts with the clock further ahead, and returns what consumers read.
func (c *compactedTopic) after(d time.Duration, records ...string) string {
	c.t.Helper()
	for _, record := range records {
		c.write(kafkarecord.PublishBatch(c.table, 0, keyed(-1, 0, record)))
	}
	ctx := c.t.Context()
	if _, err := flushAndWait(c.t, c.flusher, c.table); err != nil {
		c.t.Fatal(err)
	}
	c.ahead += d
	c.flusher.node.Clock = clock.Skewed{By: c.ahead}
	if err := errors.Join(c.log.Checkpoint(ctx), c.flusher.newRetention().Enforce(ctx, c.table), c.compactor.CompactDue(ctx)); err != nil {
		c.t.Fatal(err)
	}
	return strings.Join(c.consume(c.table.BatchPartition(0), 0), ", ")
}

func TestMaxCompactionLag(t *testing.T) {
	t.Parallel()
	c := newCompactedTopic(t, map[string]string{catalog.MaxCompactionLag: "1200000"}, func(*log.Options) {})
	if got := c.after(0, "a=1", "b=1", "a=2"); got != "0 a=1, 1 b=1, 2 a=2" {
		t.Errorf("at once: %s", got)
	}
	if got := c.after(20 * time.Minute); got != "1 b=1, 2 a=2" {
		t.Errorf("after the lag: %s", got)
	}
	release := c.log.Hold()
	c.after(time.Minute, "b=2")
	release()
	if got := c.after(time.Minute); got != "2 a=2, 3 b=2" {
		t.Errorf("after a backup has postponed the pass: %s", got)
	}
	for i := range 6 {
		if got, want := c.after(time.Minute, "b=3"), fmt.Sprintf("2 a=2, %d b=3", 4+i); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if segments, err := c.log.Segments(c.table.BatchPartition(0)); err != nil || len(segments) > 2 {
		t.Errorf("the segments are not merged: %+v, %v", segments, err)
	}
}

func TestCompactionAfterAbortedTransaction(t *testing.T) {
	t.Parallel()
	for want, records := range map[string][]string{"": nil, "1 a=2": {"a=1", "a=2"}} {
		c := newCompactedTopic(t, map[string]string{catalog.MaxCompactionLag: "1200000"}, func(*log.Options) {})
		c.after(0, records...)
		c.write(kafkarecord.PublishBatch(c.table, 0, keyed(5, 0, "a=aborted")))
		if got := c.after(20 * time.Minute); !strings.HasSuffix(got, "a=aborted") {
			t.Errorf("while the transaction is open: %s", got)
		}
		c.write(kafkarecord.PublishMarker(c.table, 0, recordbatch.Marker(5, 0, false, 0, 0)))
		if got := c.after(20 * time.Minute); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestMinCompactionLag(t *testing.T) {
	t.Parallel()
	c := newCompactedTopic(t, map[string]string{catalog.MinCompactionLag: "86400000"}, func(o *log.Options) { o.SegmentBytes = 1 })
	if got := c.after(23*time.Hour, "a=1", "a=2", "b=1"); got != "0 a=1, 1 a=2, 2 b=1" {
		t.Errorf("before the lag: %s", got)
	}
	if got := c.after(2 * time.Hour); got != "1 a=2, 2 b=1" {
		t.Errorf("after the lag: %s", got)
	}
}

func TestTopicIsNotCompactedWhileExpiryIsPaused(t *testing.T) {
	t.Parallel()
	c := newCompactedTopic(t, map[string]string{catalog.MinCompactionLag: "86400000"}, func(o *log.Options) { o.SegmentBytes = 1 })
	c.after(23*time.Hour, "a=1", "a=2", "b=1") // the rows have released their batches
	c.flusher.node.Held = func(int64) bool { return true }
	if got := c.after(2 * time.Hour); got != "0 a=1, 1 a=2, 2 b=1" {
		t.Errorf("during the pause: %s", got)
	}
	c.flusher.node.Held = func(int64) bool { return false }
	if got := c.after(time.Hour); got != "1 a=2, 2 b=1" {
		t.Errorf("after the pause: %s", got)
	}
}

func TestTopicThatOutgrowsItsCompactionHasDebt(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string]int{"repeated keys": 3, "new keys": 1000} {
		c := newCompactedTopic(t, map[string]string{catalog.MaxCompactionLag: "1200000"}, func(o *log.Options) { o.SegmentBytes = 1 })
		c.compactor.MaxKeys, c.flusher.topics = 2, c.compactor
		c.flusher.options.Bytes, c.flusher.options.leastBytes = host.ChunkBytes/2, 1
		written := 0
		write := func(n int) {
			for range n { // each record fills a chunk, which a pass reads as a whole
				c.write(kafkarecord.PublishBatch(c.table, 0, keyed(-1, 0, fmt.Sprint(written%keys, "=", strings.Repeat("x", host.ChunkBytes)))))
				written++
			}
			c.after(0)
		}
		write(12)
		c.after(20 * time.Minute)
		c.after(0)
		if debt := c.flusher.Debt(c.table); debt.Ratio != 0 {
			t.Errorf("%s: the debt of a backlog that shrinks is %+v", name, debt)
		}
		write(8)
		debt := c.flusher.Debt(c.table)
		if slowed := debt.Ratio > 1 && debt.Resource == admission.Compaction; slowed != (keys < written) {
			t.Errorf("%s: the debt of a backlog that grows is %+v", name, debt)
		}
		for range written {
			c.after(20 * time.Minute)
		}
		if debt := c.flusher.Debt(c.table); debt.Ratio != 0 {
			t.Errorf("%s: the debt after the backlog is %+v", name, debt)
		}
	}
}
