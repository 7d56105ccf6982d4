package kafka

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
)

// entriesOf returns the index of the log entry of each change of the tables.
func (k *stack) entriesOf(tables ...*catalog.Table) (all []log.Index) {
	k.t.Helper()
	for _, t := range tables {
		for number := range log.PartitionID(t.Partitions) {
			p := log.Partition{Table: t.ID, ID: number}
			for next := log.Offset(0); next < k.log.End(p); {
				for _, r := range must(k.log.Read(p, next, 1<<20))(k.t) {
					all, next = append(all, r.Index), r.Offset+1
				}
			}
		}
	}
	return all
}

// requirePositive adds CHECK (n > 0) to a table.
func (k *stack) requirePositive(t *catalog.Table, deadLetters bool) {
	k.t.Helper()
	a := ddl.Alter(k.state.Catalog().TableByID(t.ID))
	a.Options().DeadLetters = deadLetters
	positive := expr.Binary{Op: ">", L: expr.Column{Name: "n"}, R: expr.Literal{Value: datum.IntOf(datum.BigInt, 0)}}
	if err := a.AddCheck(catalog.Constraint{Name: "positive", Expr: expr.Encode(positive)}); err != nil {
		k.t.Fatal(err)
	}
	k.write(must(ddl.Edit(k.state.Catalog()).ReplaceTable(a.Table(), 1).Result())(k.t))
}

// transfer begins a transaction with two batches for two partitions of iot.a, one for iot.b and one
// for a topic. It returns these tables and the fields that name the producer.
func (k *stack) transfer() (tables []*catalog.Table, producer string) {
	k.t.Helper()
	a := k.createTable("iot", "a", 2, 0, column("n", datum.BigInt))
	b := k.createTable("iot", "b", 1, 1, column("n", datum.BigInt))
	k.mustRun(`
topic plain 1
InitProducerID v5 TransactionalID=id TransactionTimeoutMillis=600000 -> ProducerID=?p
Produce v12 Topic=iot.b TransactionID=id Records={ProducerID=$p Transactional=true Values="{\"n\":1}"}
Produce v12 Topic=iot.a TransactionID=id Records={ProducerID=$p Transactional=true Values="{\"n\":5}"}
Produce v12 Topic=iot.a Partition=1 TransactionID=id Records={ProducerID=$p Transactional=true Values="{\"n\":-5}"}
Produce v12 Topic=plain TransactionID=id Records={ProducerID=$p Transactional=true Values=v}
TxnOffsetCommit v5 TransactionalID=id ProducerID=$p ProducerEpoch=0 Group=g Topic=plain Offset=1
Produce v12 Topic=iot.a Records={ProducerID=$p FirstSequence=1 Values="{\"n\":9}"} -> Error=INVALID_TXN_STATE`)
	tables = []*catalog.Table{a, b, k.server.topics.Current().ByName("plain").Table}
	return tables, fmt.Sprintf("TransactionalID=id ProducerID=%d ProducerEpoch=0", k.known("id").ProducerID)
}

const offsetOfTransfer = "\nOffsetFetch v7 Group=g Topics={Topic=plain Partitions=0} RequireStable=true -> Offset="

func TestRowsOfATransactionAreOneEntry(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	tables, producer := k.transfer()
	k.mustRun("EndTxn v5 " + producer + " Commit=true" + offsetOfTransfer + "1")
	if got := k.entriesOf(tables...); len(got) != 4 || got[0] != got[1] || got[0] != got[2] || got[0] != got[3] {
		t.Errorf("the rows are in the entries %v", got)
	}
}

func TestConstraintAddedBeforeTheCommit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name        string
		deadLetters bool
		script      string
		rows        int
	}{
		{"new client", false, `
EndTxn v5 PRODUCER Commit=true -> Error=TRANSACTION_ABORTABLE
EndTxn v5 PRODUCER Commit=true -> Error=TRANSACTION_ABORTABLE
EndTxn v5 PRODUCER Commit=false -> ProducerEpoch=1` + offsetOfTransfer + "-1", 0},
		{"old client", false, `
EndTxn v3 PRODUCER Commit=true -> Error=INVALID_TXN_STATE
EndTxn v3 PRODUCER Commit=false` + offsetOfTransfer + "-1", 0},
		{"dead letters", true, `
EndTxn v5 PRODUCER Commit=true
Fetch v12 Topic=iot.a.dead_letters FetchOffset=0 -> Values="{\"n\":-5}"` + offsetOfTransfer + "1", 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			k := startStack(t, nil)
			tables, producer := k.transfer()
			k.requirePositive(tables[0], c.deadLetters)
			k.mustRun(strings.ReplaceAll(c.script, "PRODUCER", producer))
			if got := len(k.entriesOf(tables...)); got != c.rows {
				t.Errorf("%d rows, want %d", got, c.rows)
			}
			if made := k.server.topics.Current().ByName("iot.a.dead_letters") != nil; made != c.deadLetters {
				t.Errorf("dead letters exist: %v", made)
			}
			if failure := k.known("id").History.Failure; strings.Contains(failure, "positive") == c.deadLetters {
				t.Errorf("the recorded reason is %q", failure)
			}
		})
	}
}

// A coordinator stops after the tables have decided. Its successor must reach the same outcome,
// although the rows would now be judged differently.
func TestTablesDecideATransactionOnce(t *testing.T) {
	t.Parallel()
	for _, commit := range []bool{true, false} {
		t.Run(fmt.Sprint("commit=", commit), func(t *testing.T) {
			t.Parallel()
			k := startStack(t, nil)
			tables, producer := k.transfer()
			stopped := k.known("id")
			stopped.State = txn.PrepareCommit
			script, rows := " Commit=true", 4
			if commit {
				if err := k.server.transactions.CommitRows(asRoot(t), stopped); err != nil {
					t.Fatal(err)
				}
				k.requirePositive(tables[0], false)
			} else {
				abort := recordbatch.Marker(stopped.ProducerID, stopped.Epoch, false, k.server.node.LeaderEpoch(), time.Now().UnixMilli())
				k.write([]mutation.Mutation{
					kafkarecord.PublishOutcome(tables[0], abort, stopped.History.Number),
					kafkarecord.PublishOutcome(tables[1], abort, stopped.History.Number),
				})
				script, rows = " Commit=true -> Error=TRANSACTION_ABORTABLE", 0
			}
			k.mustRun("restart\nEndTxn v4 " + producer + script)
			if err := k.server.transactions.Finish(asRoot(t), stopped); !problem.Is(err, problem.VersionConflict) {
				t.Errorf("the stopped coordinator continues: %v", err)
			}
			if got := len(k.entriesOf(tables...)); got != rows {
				t.Errorf("%d rows, want %d", got, rows)
			}
		})
	}
}

// An older release was stopped after it had written the rows of one table.
func TestCommitOfAnOlderReleaseIsCompleted(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	tables, producer := k.transfer()
	older := k.known("id")
	older.State, older.History, older.Writes.Groups = txn.PrepareCommit, txn.History{}, nil
	begun := *older
	begun.Writes.Partitions = begun.Writes.Partitions[1:3]
	if err := errors.Join(k.server.transactions.CommitRows(asRoot(t), &begun), k.server.transactions.Store(asRoot(t), older)); err != nil {
		t.Fatal(err)
	}
	k.mustRun("EndTxn v3 " + producer + " Commit=true")
	if got := len(k.entriesOf(tables[:2]...)); got != 3 {
		t.Errorf("%d rows", got)
	}
}

// Too many rows are refused when they arrive, or at the commit if they came on several connections.
func TestTransactionWithTooManyRows(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	k := startStack(t, nil)
	table := k.createTable("iot", "texts", 1, 0, column("s", datum.Text))
	c := k.client(kgo.TransactionalID("id"), kgo.TransactionTimeout(k.server.o.MaxTransactionTimeout), kgo.DefaultProduceTopic("iot.texts"))
	row := `{"s":"` + strings.Repeat("x", 900_000) + `"}`
	const fit = maxTransactionBytes / 900_000
	fill := func() {
		t.Helper()
		err := c.BeginTransaction()
		for range fit {
			err = errors.Join(err, c.ProduceSync(t.Context(), kgo.StringRecord(row)).FirstErr())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	fill()
	if err := c.ProduceSync(t.Context(), kgo.StringRecord(row)).FirstErr(); !errors.Is(err, kerr.RecordListTooLarge) {
		t.Errorf("one row too many: %v", err)
	}
	if err := c.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	fill()
	open := k.known("id")
	k.mustRun(fmt.Sprintf(`Produce v12 Topic=iot.texts TransactionID=id
    Records={ProducerID=%d ProducerEpoch=%d FirstSequence=%d Transactional=true Values=%q}`, open.ProducerID, open.Epoch, fit, row))
	q := &kmsg.EndTxnRequest{Version: 5, TransactionalID: "id", ProducerID: open.ProducerID, ProducerEpoch: open.Epoch, Commit: true}
	if code := exchange[*kmsg.EndTxnResponse](k.dial(), q).ErrorCode; code != errcode.TransactionAbortable {
		t.Errorf("commit of too many rows: error %d", code)
	}
	if got := k.log.End(log.Partition{Table: table.ID}); got != fit {
		t.Errorf("%d rows, want %d", got, fit)
	}
}
