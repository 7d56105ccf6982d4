package flusher

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
)

func newManualClock() *clock.Manual { return clock.NewManual(time.Unix(1_700_000_000, 0)) }

// never is a policy that nothing fulfils.
func never(o *Options) {
	o.Rows, o.Bytes, o.Interval = limit.Unlimited, limit.Unlimited, limit.Unlimited
}

func TestDue(t *testing.T) {
	t.Parallel()
	now := newManualClock()
	r := newRig(t, vfs.NewMem(), func(o *Options) { o.Clock = now; never(o) })
	table := r.createTable(people(2))
	r.withFlusher(func(f *Flusher) {
		s := newScheduler(f)
		due := func() int {
			t.Helper()
			tables, err := host.Read(f.node, s.due)
			if err != nil {
				t.Fatal(err)
			}
			return len(tables)
		}
		o := &f.options
		o.Interval = limit.Duration(time.Minute)
		if now.Move(time.Hour); due() != 0 {
			t.Error("a table without changes is due")
		}
		r.mustWrite(person(r, table, "ada", 1), person(r, table, "bob", 1), person(r, table, "cyd", 1))
		if due() != 0 {
			t.Error("new changes are due at once")
		}
		if now.Move(59 * time.Second); due() != 0 {
			t.Error("due before the interval is over")
		}
		if now.Move(time.Second); due() != 1 {
			t.Error("not due after the interval")
		}
		o.Interval, o.Rows = limit.Unlimited, 4
		if due() != 0 {
			t.Error("3 changes are due with 4")
		}
		if o.Rows = 3; due() != 1 {
			t.Error("3 changes are not due with 3")
		}
		o.Rows, o.Bytes = limit.Unlimited, 1<<20
		if due() != 0 {
			t.Error("a few bytes are due with 1 MiB")
		}
		if o.Bytes = 100; due() != 1 {
			t.Error("more than 100 bytes are not due")
		}
		r.flush(f, table)
		if o.Rows, o.Interval = 1, limit.Duration(time.Second); due() != 0 {
			t.Error("a flushed table is due")
		}
	})
}

// A check reads nothing of tables that have not changed since the last one, or a server with
// thousands of them would never rest.
func TestChecksPassOverIdleTables(t *testing.T) {
	const tables = 50
	r := newRig(t, vfs.NewMem(), never)
	for i := range tables {
		def := people(4)
		def.Name = fmt.Sprintf("people%d", i)
		r.createTable(def)
	}
	r.withFlusher(func(f *Flusher) {
		s := newScheduler(f)
		check := func() {
			if due, err := host.Read(f.node, s.due); err != nil || len(due) > 0 {
				t.Errorf("%d tables are due, %v", len(due), err)
			}
		}
		first := testing.AllocsPerRun(1, func() { s.idle = nil; check() })
		// The count includes the store's background work, which inflates only some of the runs.
		again := first
		for range 200 {
			again = min(again, testing.AllocsPerRun(1, check))
		}
		if again > tables || first < 5*tables {
			t.Errorf("a check of %d idle tables allocates %.0f times, the first one %.0f times", tables, again, first)
		}
	})
}

func TestTableOptionSetsTheRows(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), never)
	def := people(1)
	def.Options.FlushRows = 2
	table := r.createTable(def)
	r.withFlusher(func(f *Flusher) {
		for n, want := range []int{0, 0, 1} {
			if due, err := host.Read(f.node, newScheduler(f).due); err != nil || len(due) != want {
				t.Errorf("with %d changes %d tables are due, %v", n, len(due), err)
			}
			r.mustWrite(person(r, table, "ada", int64(n)))
		}
	})
}

func TestSchedulerFlushesAndForgets(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), func(o *Options) {
		never(o)
		o.Rows, o.CheckInterval = 2, time.Millisecond
	})
	table := r.createTable(people(1))
	r.withFlusher(func(*Flusher) {
		r.mustWrite(person(r, table, "ada", 1), person(r, table, "ada", 2))
		eventually(t, "a flush", func() bool { return flushNumber(t, r, table) == 1 })
		r.drop(table)
		eventually(t, "the files to go", func() bool {
			paths, err := r.store().List("data")
			return err == nil && len(paths) == 0
		})
	})
}

func flushNumber(t *testing.T, r *rig, table *catalog.Table) int64 {
	t.Helper()
	jobs := r.jobs()
	for _, s := range jobs {
		if s.State == job.Completed {
			return r.manifest(table).Flush
		}
	}
	return 0
}
