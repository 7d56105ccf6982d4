package kafka

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

func (k *stack) rename(t *catalog.Table, name string) {
	k.t.Helper()
	c := k.state.Catalog()
	k.write(must(ddl.Edit(c).RenameTable(c.TableByID(t.ID), name, time.Now().UnixMicro()).Result())(k.t))
}

// sendRow returns a line of a script in which producer 7 sends one row and is told an offset.
func sendRow(topic string, sequence, n, offset int) string {
	return fmt.Sprintf(`
Produce v9 Topic=%s Records={ProducerID=7 FirstSequence=%d Timestamps=1000 Values="{\"n\":%d}"} -> BaseOffset=%d`,
		topic, sequence, n, offset)
}

func TestSequencesBelongToTopicNames(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	table := k.createTable("default", "t", 1, 0, column("n", datum.BigInt))
	var script string
	for sequence := range 2 {
		for i, name := range []string{"t", "default.t", "t.avro", "default.t.jsonschema"} {
			script += sendRow(name, sequence, 1, 4*sequence+i)
		}
	}
	k.mustRun(script)
	k.restart()
	k.mustRun(script) // retries
	k.rename(table, "u")
	k.mustRun(sendRow("u", 0, 1, 8))
	k.rename(table, "t")
	k.mustRun(script + sendRow("t", 2, 1, 9) +
		sendRow("default.t", 0, 2, 10) + sendRow("default.t", 1, 2, 11)) // a client that starts anew
}

func TestProducerFollowsSwappedTables(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	blue := k.createTable("a", "t", 1, 0, column("n", datum.BigInt))
	green := k.createTable("a", "next", 1, 0, column("n", datum.BigInt))
	w := k.dial()
	send := func(topic string, sequence int32, want int64) {
		t.Helper()
		r := w.produce(topic, 0, rowBatch(7, sequence, `{"n":1}`))
		if r.ErrorCode != errcode.None || r.BaseOffset != want {
			t.Fatalf("%s at %d: code %d, offset %d, want %d", topic, sequence, r.ErrorCode, r.BaseOffset, want)
		}
	}
	send("a.t", 0, 0)
	send("a.next", 0, 0)
	send("a.next", 1, 1)
	k.rename(blue, "old")
	k.rename(green, "t")
	send("a.t", 1, 2)
	k.rename(green, "next")
	k.rename(blue, "t")
	send("a.t", 2, 1)
}

// Batches with equal sequence numbers keep their rows and their dead letters.
func TestRowsAndDeadLettersOfSeveralNames(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	table := k.createTable("a", "t", 1, 0, column("n", datum.BigInt))
	k.requirePositive(table, true)
	send := func(c *kgo.Client) (err error) {
		for _, name := range []string{"a.t", "a.t.avro"} {
			for _, value := range []string{`{"n":1}`, `{"n":-1}`} {
				r := &kgo.Record{Topic: name, Value: []byte(value)}
				err = errors.Join(err, c.ProduceSync(t.Context(), r).FirstErr())
			}
		}
		return err
	}
	c := k.client(kgo.TransactionalID("id"))
	err := errors.Join(send(k.client()), c.BeginTransaction(), send(c), c.EndTransaction(t.Context(), kgo.TryCommit))
	if err != nil {
		t.Fatal(err)
	}
	letters := k.server.topics.Current().ByName("a.t.dead_letters").Table
	if rows, bad := len(k.entriesOf(table)), k.log.End(letters.BatchPartition(0)); rows != 4 || bad != 4 {
		t.Errorf("%d rows and %d dead letters, want 4 of each", rows, bad)
	}
}

func TestIDsAndOffsetsOfRenamedTables(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	blue := k.createTable("a", "t", 1, 0, column("n", datum.BigInt))
	green := k.createTable("a", "next", 1, 0, column("n", datum.BigInt))
	id := func(name string) topic.ID { return k.server.topics.Current().ByName(name).ID }
	const commit = "OffsetCommit v8 Group=g Generation=-1 Topic=a.t Offset="
	const fetch = "\nOffsetFetch v7 Group=g Topics={Topic=a.t Partitions=0} -> Offset="
	first, changes := id("a.t"), id("a.t.changes")
	k.mustRun(commit + "3" + fetch + "3")
	k.rename(blue, "old")
	if id("a.old") == first || id("a.old.changes") == changes || k.server.topics.Current().ByID(first) != nil {
		t.Error("a renamed table keeps a topic id")
	}
	k.rename(green, "t")
	k.mustRun(fetch + "-1")
	k.rename(green, "next")
	k.rename(blue, "t")
	if k.mustRun(fetch + "3"); id("a.t") != first {
		t.Error("a table has another topic id under its first name")
	}
	k.rename(blue, "old")
	k.rename(green, "t")
	k.mustRun(commit + "5" + fetch + "5")
	k.rename(green, "next")
	k.rename(blue, "t")
	k.mustRun(fetch + "-1")
}
