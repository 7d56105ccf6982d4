package materializer

import (
	"errors"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// Rows of an idempotent producer are written once and in order, and one that sends them again is
// told where they were written.
func TestRowsOfIdempotentProducers(t *testing.T) {
	l := newLedger(t)
	table := l.createTable(usersTable(1))
	id := int64(0)
	send := func(epoch int16, sequence, n int32, more ...mutation.Mutation) ([]mutation.Applied, error) {
		ms := []mutation.Mutation{kafkarecord.RowsSent(table, 0, batch(9, epoch, sequence, n, false))}
		for range n {
			id++
			ms = append(ms, l.row(table, mutation.Insert, big(id), str("x"), big(1)))
		}
		r, err := l.write(append(ms, more...)...)
		return r.Applied, err
	}
	for i, c := range []struct {
		epoch       int16
		sequence, n int32
		refused     problem.Code
		at          int64 // of the first row, also if it was written before
	}{
		{0, 0, 3, "", 0},
		{0, 3, 2, "", 3},
		{0, 0, 3, kafkastate.SentBefore, 0},
		{0, 3, 2, kafkastate.SentBefore, 3},
		{0, 6, 1, kafkastate.OutOfSequence, 0},
		{0, 5, 1, "", 5},
		{1, 0, 1, "", 6},
		{0, 6, 1, kafkastate.ProducerFenced, 0},
	} {
		applied, err := send(c.epoch, c.sequence, c.n)
		if c.refused == "" {
			if err != nil || applied[0].Done || kafkastate.OffsetIn(log.Partition{Table: table.ID}, applied[1:]) != log.Offset(c.at) {
				t.Errorf("case %d: %+v, %v", i, applied, err)
			}
			continue
		}
		var r *rejection.Refusal
		if !problem.Is(err, c.refused) || !errors.As(err, &r) || c.refused == kafkastate.SentBefore && r.Version != c.at {
			t.Errorf("case %d: %v, %+v, want %s", i, err, r, c.refused)
		}
	}
	// What is refused for another reason was not sent.
	if _, err := send(1, 1, 1, l.row(table, mutation.Insert, big(1), str("x"), big(1))); !problem.Is(err, problem.DuplicateKey) {
		t.Errorf("a key that exists: %v", err)
	}
	if _, err := send(1, 1, 1); err != nil {
		t.Errorf("the same numbers after a refusal: %v", err)
	}
	l.refused(problem.BadRequest, kafkarecord.RowsSent(table, 1, batch(9, 0, 0, 1, false)))
	if got := len(l.rows(table)); got != 8 {
		t.Errorf("%d rows", got)
	}
	l.verify()
}

// Producers that send nothing any more are forgotten, and take no space for ever.
func TestIdleProducersOfRows(t *testing.T) {
	l := newLedger(t)
	table := l.createTable(usersTable(1))
	forget := func(since int64) int {
		t.Helper()
		ms, err := l.m.Forget(table, since, 1000)
		if err != nil {
			t.Fatal(err)
		}
		if len(ms) > 0 {
			l.mustWrite(ms...)
		}
		return len(ms)
	}
	if forget(l.now) != 0 {
		t.Error("a table without producers has some")
	}
	for id := range int64(200) {
		l.mustWrite(kafkarecord.RowsSent(table, 0, batch(id, 0, 0, 1, false)), l.row(table, mutation.Insert, big(id), str("x"), big(1)))
	}
	if forget(0) != 0 || forget(l.now+1) != 1 || forget(l.now+1) != 0 {
		t.Error("idle producers are not forgotten once")
	}
	// One that is not known is taken at its word.
	l.mustWrite(kafkarecord.RowsSent(table, 0, batch(7, 0, 55, 1, false)), l.row(table, mutation.Upsert, big(7), str("x"), big(1)))
}

func TestOffsetIn(t *testing.T) {
	here, there := log.Partition{Table: 7}, log.Partition{Table: 7, ID: 1}
	for i, c := range []struct {
		applied []mutation.Applied
		want    int64
	}{
		{nil, -1},
		{[]mutation.Applied{{Done: true, Partition: here, Offset: 4}, {Done: true, Partition: here, Offset: 5}}, 4},
		{[]mutation.Applied{{Done: true, Partition: here, Offset: 4}, {Done: true, Partition: there, Offset: 5}}, -1},
		{[]mutation.Applied{{Done: true, Partition: there, Offset: 4}}, -1},
		{[]mutation.Applied{{Done: true, Partition: here, Offset: 4}, {}, {Done: true, Partition: here, Offset: 5}}, -1},
	} {
		if got := int64(kafkastate.OffsetIn(here, c.applied)); got != c.want {
			t.Errorf("case %d: %d, want %d", i, got, c.want)
		}
	}
}
