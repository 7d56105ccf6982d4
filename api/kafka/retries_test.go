package kafka

import (
	"testing"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
)

func (w *wire) expectOffset(topic string, batch []byte, code errcode.Code, offset int64) {
	w.t.Helper()
	if r := w.produce(topic, 0, batch); r.ErrorCode != code || r.BaseOffset != offset {
		w.t.Errorf("%s: code %d, offset %d, want %d, %d", topic, r.ErrorCode, r.BaseOffset, code, offset)
	}
}

func TestProducerFollowsRenamedTopics(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.mustRun("topic a 1\ntopic n 1")
	a, n := k.server.topics.Current().ByName("a").Table, k.server.topics.Current().ByName("n").Table
	w := k.dial()
	w.expectOffset("a", rowBatch(7, 0, "x"), errcode.None, 0)
	w.expectOffset("n", rowBatch(7, 0, "x"), errcode.None, 0)
	w.expectOffset("n", rowBatch(7, 1, "x"), errcode.None, 1)
	k.rename(a, "b")
	k.rename(n, "a")
	for range 2 { // the second time they are retries
		w.expectOffset("b", rowBatch(7, 0, "x"), errcode.None, 1)
		w.expectOffset("a", rowBatch(7, 1, "x"), errcode.None, 2)
	}
}

func TestRetryHasTheSameRecords(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.createTable("a", "t", 1, 0, column("n", datum.BigInt))
	k.mustRun("topic plain 1")
	for _, topic := range []string{"a.t", "plain"} {
		k.dial().expectOffset(topic, rowBatch(7, 0, `{"n":1}`, `{"n":2}`), errcode.None, 0)
	}
	k.restart()
	for _, topic := range []string{"a.t", "plain"} {
		w := k.dial()
		w.expectOffset(topic, rowBatch(7, 0, `{"n":1}`, `{"n":3}`), errcode.OutOfOrderSequence, -1)
		w.expectOffset(topic, rowBatch(7, 0, `{"n":2}`, `{"n":1}`), errcode.OutOfOrderSequence, -1)
		later := rowBatch(7, 0, `{"n":1}`, `{"n":2}`)
		recordbatch.SetAppendTime(later, 2000)
		w.expectOffset(topic, later, errcode.None, 0)
	}
}

func TestRetryOfABatchOfAnOlderRelease(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	table := k.createTable("a", "t", 1, 0, column("n", datum.BigInt))
	k.mustRun("topic plain 1")
	topic := k.server.topics.Current().ByName("plain").Table
	for sequence := range int32(2) {
		k.write([]mutation.Mutation{kafkarecord.PublishBatch(topic, 0, rowBatch(7, sequence, "x"))})
		k.write([]mutation.Mutation{kafkarecord.RowsSent(table, 0, rowBatch(7, sequence, `{"n":1}`))})
	}
	w := k.dial()
	w.expectOffset("plain", rowBatch(7, 1, "x"), errcode.None, 1)
	w.expectOffset("plain", rowBatch(7, 1, "y"), errcode.UnknownServer, -1)
	w.expectOffset("plain", rowBatch(7, 2, "y"), errcode.None, 2)
	w.expectOffset("a.t.avro", rowBatch(7, 0, `{"n":2}`), errcode.UnknownServer, -1)
	w.expectOffset("a.t", rowBatch(7, 2, `{"n":2}`), errcode.None, 0)
	w.expectOffset("a.t", rowBatch(7, 1, `{"n":2}`), errcode.UnknownServer, -1)
}
