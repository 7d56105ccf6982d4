package flusher

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/materializer/catalog"
)

func (r *rig) writePeople(t *catalog.Table, from, n int) {
	for i := range n {
		r.mustWrite(person(r, t, fmt.Sprint("person ", from+i), 1))
	}
}

// smallFlushes allows 100 unflushed changes. A segment of the ledger has 1,000 bytes.
func smallFlushes(o *Options) {
	never(o)
	o.Bytes, o.leastBytes = 100*1000/segmentRecords/allowedFlushes, 1
}

func TestDebtFollowsTheUnflushedBytes(t *testing.T) {
	t.Parallel()
	now := newManualClock()
	r := newRig(t, vfs.NewMem(), func(o *Options) { o.Clock = now; smallFlushes(o) })
	table := r.createTable(people(2))
	r.withFlusher(func(f *Flusher) {
		expect := func(when string, want float64) {
			t.Helper()
			now.Move(time.Second)
			if got := f.Debt(table); math.Abs(got.Ratio-want) > want/8 {
				t.Errorf("%s: the debt is %+v, want %v", when, got, want)
			}
		}
		record := func(s job.Status) {
			if err := job.Record(t.Context(), f.node, &s); err != nil {
				t.Fatal(err)
			}
		}
		r.writePeople(table, 0, 30)
		expect("with few changes", 0)
		r.flush(f, table)
		r.writePeople(table, 30, 150)
		expect("with 150 of 100 changes", 1.5)

		s := job.NewStatus(f.node, job.Flush, table)
		s.State, s.Rows = job.Running, 100
		record(s)
		expect("while a flush has written two thirds", 0.5)
		s.Rows = 0
		record(s)
		r.writePeople(table, 180, 200)
		expect("while a flush hangs", largestRatio)
		s.State = job.Failed
		record(s)
		expect("after a flush has failed", 0)
		r.flush(f, table)
		expect("after the next flush", 0)
		r.writePeople(table, 380, 100)
		expect("when flushes succeed again", 1)
		f.options.Bytes = limit.Unlimited
		expect("without flushes by size", 0)
	})
}

func TestSmallRetentionAllowsLessDebt(t *testing.T) {
	t.Parallel()
	f := &Flusher{}
	f.options.setDefaults()
	for retention, want := range map[limit.Bytes]float64{0: 1 << 30, 1 << 20: 128 << 20, 256 << 20: 256 << 20, 1 << 40: 1 << 30} {
		table := people(1)
		table.Options.Bytes = retention
		if got := f.allowedBytes(table); got != want {
			t.Errorf("a retention of %d bytes allows %v, want %v", retention, got, want)
		}
	}
}

func TestDebtStartsAFlushAtOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), func(o *Options) { smallFlushes(o); o.CheckInterval = time.Hour })
	table := r.createTable(people(1))
	r.withFlusher(func(f *Flusher) {
		for round := range 2 { // the first check could find the changes of the first round by itself
			r.writePeople(table, 100*round, 100)
			eventually(t, "the table is flushed", func() bool {
				f.Debt(table)
				_, changes := f.unflushed(table.ID)
				return changes < 50
			})
		}
	})
}
