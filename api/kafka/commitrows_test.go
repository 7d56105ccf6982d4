package kafka

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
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

// The outcome does not depend on the table option dead_letters.
func TestConstraintAddedBeforeTheCommit(t *testing.T) {
	t.Parallel()
	for _, deadLetters := range []bool{false, true} {
		t.Run(fmt.Sprint("dead_letters=", deadLetters), func(t *testing.T) {
			t.Parallel()
			k := startStack(t, nil)
			tables, producer := k.transfer()
			k.requirePositive(tables[0], deadLetters)
			k.mustRun(strings.ReplaceAll(`
EndTxn v5 PRODUCER Commit=true
EndTxn v5 PRODUCER Commit=true
Fetch v12 Topic=iot.a.dead_letters FetchOffset=0 -> Values="{\"n\":-5}"`+offsetOfTransfer+"1", "PRODUCER", producer))
			if got := len(k.entriesOf(tables...)); got != 3 {
				t.Errorf("%d rows, want 3", got)
			}
		})
	}
}

// A coordinator stops after the tables have decided. Its successor must reach the same outcome,
// although the rows would now be judged differently. Only older releases decide to abort.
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
