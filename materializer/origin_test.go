package materializer

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
)

// A partition that cannot have forgotten a producer accepts only its first batch, even if the
// producer is older than the topic.
func TestFirstBatchOfAProducer(t *testing.T) {
	l := newTopicLedger(t)
	l.now = time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC).UnixMicro()
	old := drafting.NewIDs(1).Snowflake(l.now - 2*kafkastate.IdleProducers.Microseconds())
	topic := l.createTable(catalog.NewTopicTable("later", catalog.Topic{Partitions: 3}))
	second := func(partition int32, o mutation.Origin) mutation.Mutation {
		return kafkarecord.PublishBatch(topic, partition, batch(old, 0, 2, 1, false)).WithOrigin(o)
	}
	l.mustWrite(kafkarecord.PublishBatch(topic, 0, batch(-1, -1, -1, 1, false)))
	l.refused(kafkastate.OutOfSequence, second(0, mutation.Origin{}))
	l.mustWrite(second(1, mutation.Origin{Resumes: true}))
	table := l.createTable(usersTable(1))
	l.refused(kafkastate.OutOfSequence, kafkarecord.RowsSent(table, 0, batch(old, 0, 2, 1, false)).WithOrigin(mutation.Origin{}))

	l.now += 2 * kafkastate.IdleProducers.Microseconds()
	l.mustWrite(second(0, mutation.Origin{}))
	l.refused(kafkastate.OutOfSequence, second(2, mutation.Origin{})) // the partition is empty
}

// A partition tells the transactions of one epoch apart by itself, without the coordinator's state.
func TestLateBatchesAndMarkers(t *testing.T) {
	l := newTopicLedger(t)
	send := func(transaction uint64, sequence int32) mutation.Mutation {
		return kafkarecord.PublishBatch(l.topic, 0, batch(1, 0, sequence, 1, true)).WithOrigin(mutation.Origin{Transaction: transaction})
	}
	end := func(transaction uint64, commit bool) {
		t.Helper()
		l.mustWrite(kafkarecord.PublishMarker(l.topic, 0, recordbatch.Marker(1, 0, commit, 0, 5)).WithOrigin(mutation.Origin{Transaction: transaction}))
	}
	end(1, false)
	l.refused(kafkastate.OutsideTransaction, send(1, 0))
	l.mustWrite(send(2, 0))
	l.refused(kafkastate.OutsideTransaction, send(1, 1))
	l.refused(kafkastate.OutsideTransaction, send(3, 1))
	l.refused(kafkastate.OutsideTransaction, kafkarecord.PublishBatch(l.topic, 0, batch(1, 0, 1, 1, false)).WithOrigin(mutation.Origin{}))
	end(2, true)
	l.mustWrite(send(3, 1))
	end(2, true)
	end(3, false)
	if got := fmt.Sprint(l.rows(0)); got != "[1/0]" {
		t.Errorf("rows %s", got)
	}
}

func TestFirstOutcomeCounts(t *testing.T) {
	l := newLedger(t)
	table := l.createTable(usersTable(1))
	outcome := func(transaction uint64, commit bool) mutation.Mutation {
		return kafkarecord.PublishOutcome(table, recordbatch.Marker(1, 0, commit, 0, 5), transaction)
	}
	row := l.row(table, mutation.Upsert, big(1), str("x"), big(1))
	l.mustWrite(outcome(1, true), row)
	l.refused(kafkastate.CommittedBefore, outcome(1, true), row)
	l.refused(kafkastate.CommittedBefore, outcome(1, false))
	l.mustWrite(outcome(2, false))
	l.refused(kafkastate.AbortedBefore, outcome(2, true), row)
	l.refused(kafkastate.AbortedBefore, outcome(1, true), row)
	l.verify()
}

func TestFormatOfOrigins(t *testing.T) {
	l := newTopicLedger(t)
	records := batch(1, 0, 0, 1, true)
	m := kafkarecord.PublishBatch(l.topic, 0, records).WithOrigin(mutation.Origin{Transaction: 300, Resumes: true})
	if got := hex.EncodeToString(m.Row); got != "0601ac0201" {
		t.Errorf("a batch begins with %s", got)
	}
	payload := mutation.EncodeBatch(&mutation.Batch{Mutations: []mutation.Mutation{m}})
	if got := l.m.Packed(payload); len(got) != 1 || !bytes.Equal(payload[got[0].From:got[0].To], records) {
		t.Errorf("packed: %v", got)
	}
}
