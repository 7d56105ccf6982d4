package kafka

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
)

// In an older release a batch that came after the end of its transaction began another one. Consumers
// of committed records wait only until the coordinator finds it. A transaction that goes on is left alone.
func TestHangingTransactionIsAborted(t *testing.T) {
	t.Parallel()
	k := startStack(t, func(o *Options) { o.Clock = clock.Skewed{By: time.Minute} }) // all writes are old
	c := k.client(kgo.TransactionalID("id"), kgo.DefaultProduceTopic("hangs"), kgo.MaxVersions(kversion.V3_5_0()))
	begin := func() {
		if err := c.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := c.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	begin()
	if err := c.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	topic := k.server.topics.Current().ByName("hangs")
	expect := func(what string, stable, end, rows log.Offset) {
		t.Helper()
		at := topic.Partition(0)
		if got := must(k.state.StableEnd(at))(t); got != stable || k.log.End(at) != end || k.log.End(log.Partition{Table: topic.Table.ID}) != rows {
			t.Errorf("%s: stable up to %d of %d with %d rows, want %d, %d, %d", what, got, k.log.End(at), k.log.End(log.Partition{Table: topic.Table.ID}), stable, end, rows)
		}
	}
	expect("a commit", 2, 2, 1)

	known := must(k.server.transactions.Read("id"))(t)
	late := oneRecord(known.ProducerID, 1) // of epoch 0
	const transactional = 1 << 4
	binary.BigEndian.PutUint16(late[batchAttributes:], transactional)
	recordbatch.SetMaxTimestamp(late, time.Now().UnixMilli()) // and the checksum
	if _, err := k.server.node.Write(asRoot(t), &mutation.Batch{
		Mutations: []mutation.Mutation{kafkarecord.PublishBatch(topic.Table, 0, late)},
	}); err != nil {
		t.Fatal(err)
	}
	expect("a late batch", 2, 3, 1)
	if err := k.server.transactions.AbortHanging(asRoot(t)); err != nil {
		t.Fatal(err)
	}
	expect("its end", 4, 4, 1)

	c = k.client(kgo.TransactionalID("id"), kgo.DefaultProduceTopic("hangs")) // a client whose batch was lost takes a new epoch
	begin()
	if err := k.server.transactions.AbortHanging(asRoot(t)); err != nil {
		t.Fatal(err)
	}
	expect("a transaction that goes on", 4, 5, 1)
	if err := c.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	expect("its commit", 6, 6, 2)
}
