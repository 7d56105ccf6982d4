package flusher

import (
	"cmp"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/materializer/verify"
)

// retentionRig has a clock and a Flusher whose scheduler is driven by hand.
type retentionRig struct {
	*rig
	clock *clock.Manual
	f     *Flusher
	r     *retention.Enforcer
}

func newRetentionRig(t *testing.T, change func(*Options)) *retentionRig {
	t.Helper()
	now := newManualClock()
	r := newRig(t, vfs.NewMem(), func(o *Options) {
		o.Clock = now
		never(o)
		if change != nil {
			change(o)
		}
	})
	f := r.open()
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	})
	return &retentionRig{rig: r, clock: now, f: f, r: f.newRetention()}
}

// look runs retention as if its turn had come.
func (r *retentionRig) look() {
	r.t.Helper()
	r.r.Reschedule()
	if err := r.r.Run(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
}

func (r *retentionRig) starts(t *catalog.Table) (starts []log.Offset) {
	for p := range t.Partitions {
		starts = append(starts, r.Start(log.Partition{Table: t.ID, ID: log.PartitionID(p)}))
	}
	return starts
}

func (r *retentionRig) verify() {
	r.t.Helper()
	rows, diffs, err := verify.Tables(r.t.Context(), r.view(), history.New(r.view(), r.ledger, r.store()), io.Discard)
	if err != nil || len(diffs) > 0 || rows == 0 {
		r.t.Fatalf("verify: %d rows, %+v, %v", rows, diffs, err)
	}
}

func TestRetentionByAge(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, func(o *Options) { o.Retention.Age = limit.Duration(time.Hour) })
	table := r.createTable(people(1))
	rng := rand.New(rand.NewPCG(1, 2))
	r.scribble(rng, table, 100)
	end := log.Offset(len(r.mu.records[log.Partition{Table: table.ID}]))
	r.clock.Move(2 * time.Hour)
	if r.look(); r.starts(table)[0] != 0 {
		t.Errorf("unflushed changes are gone: the log starts at %d", r.starts(table)[0])
	}
	r.flush(r.f, table)
	r.clock.Move(-2 * time.Hour)
	if r.look(); r.starts(table)[0] != 0 {
		t.Errorf("new changes are gone: the log starts at %d", r.starts(table)[0])
	}
	r.clock.Move(65 * time.Minute)
	if r.look(); r.starts(table)[0] != 0 {
		t.Errorf("the log moved for less than a tenth: it starts at %d", r.starts(table)[0])
	}
	r.scribble(rng, table, 20)
	r.clock.Move(2 * time.Minute)
	if r.look(); r.starts(table)[0] != end {
		t.Errorf("the log starts at %d, want %d", r.starts(table)[0], end)
	}
	s, err := r.view().Start(log.Partition{Table: table.ID})
	if want := r.mu.records[log.Partition{Table: table.ID}][end-1].Index; err != nil || s.Index != want {
		t.Errorf("the last change removed is of entry %d, want %d, %v", s.Index, want, err)
	}
	r.verify()
	written := r.mu.index
	if r.look(); r.mu.index != written {
		t.Error("retention writes although nothing is to be done")
	}
}

// TestEveryRetentionLimitCounts gives a table one limit after the other, each the smallest there
// is: its flushed changes leave the log, but for the segments that are written to.
func TestEveryRetentionLimitCounts(t *testing.T) {
	t.Parallel()
	for i := range reflect.TypeFor[limit.Retention]().NumField() {
		t.Run(reflect.TypeFor[limit.Retention]().Field(i).Name, func(t *testing.T) {
			t.Parallel()
			r := newRetentionRig(t, func(o *Options) {
				o.Retention = limit.Retention{Age: limit.Unlimited, Bytes: limit.Unlimited}
				reflect.ValueOf(&o.Retention).Elem().Field(i).SetInt(1)
			})
			table := r.createTable(people(1))
			r.scribble(rand.New(rand.NewPCG(1, 2)), table, 100)
			r.flush(r.f, table)
			r.clock.Move(time.Hour)
			if r.look(); r.starts(table)[0] == 0 {
				t.Error("the log keeps everything")
			}
		})
	}
}

// TestEveryRetentionLimitIsChecked gives the configuration and a table each limit as a negative
// number, which both refuse.
func TestEveryRetentionLimitIsChecked(t *testing.T) {
	t.Parallel()
	table := *newRetentionRig(t, nil).createTable(people(1))
	if err := errors.Join(config.Default().Validate(), validate.Table(&table)); err != nil {
		t.Fatal(err)
	}
	for i := range reflect.TypeFor[limit.Retention]().NumField() {
		var negative limit.Retention
		reflect.ValueOf(&negative).Elem().Field(i).SetInt(-1)
		c := config.Default()
		if c.Retention = negative; c.Validate() == nil {
			t.Errorf("internal/config/validate.go accepts %+v", negative)
		}
		if table.Options.Retention = negative; validate.Table(&table) == nil {
			t.Errorf("validate.Table accepts %+v", negative)
		}
	}
}

// TestPagesNameEveryRetentionLimit looks for each limit where users read of it.
func TestPagesNameEveryRetentionLimit(t *testing.T) {
	t.Parallel()
	for _, page := range []string{"../docs/reference/retention.md", "../docs/reference/sql/tables.md"} {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for field := range reflect.TypeFor[limit.Retention]().Fields() {
			setting := "`retention." + field.Tag.Get("koanf") + "`"
			if !strings.Contains(string(text), setting) {
				t.Errorf("%s does not name %s", page, setting)
			}
		}
	}
}

func TestRetentionByBytes(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, func(o *Options) { o.Retention = limit.Retention{Age: limit.Unlimited, Bytes: 5000} })
	table := r.createTable(people(2))
	rng := rand.New(rand.NewPCG(1, 2))
	r.scribble(rng, table, 150)
	if r.look(); r.starts(table)[0]+r.starts(table)[1] != 0 {
		t.Errorf("unflushed changes are gone: %v", r.starts(table))
	}
	r.flush(r.f, table)
	r.scribble(rng, table, 5)
	r.look()
	kept := 0
	for p := range table.Partitions {
		infos, err := r.Segments(log.Partition{Table: table.ID, ID: log.PartitionID(p)})
		if err != nil {
			t.Fatal(err)
		}
		kept += len(infos)
	}
	if kept != 5 {
		t.Errorf("%d segments of 1000 bytes are kept of a log of 5000: %v", kept, r.starts(table))
	}
	r.verify()
}

// The rows of a stream go for good once they are older than its TTL: from the log, from the
// manifest, and then their files.
func TestStreamsExpire(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, func(o *Options) { o.FileGrace = time.Minute })
	table := r.createTable(&catalog.Table{
		Name: "events", Kind: catalog.Stream, Partitions: 2, Options: catalog.TableOptions{TTL: limit.Duration(time.Hour)},
		Versions: []*row.Schema{{Version: 1, Columns: []row.Column{{Name: "n", Type: datum.Type{Kind: datum.BigInt}}}}},
	})
	write := func(n int) {
		for i := range n {
			m, err := table.RowMutation(mutation.Insert, []datum.Value{datum.IntOf(datum.BigInt, int64(i))})
			if err != nil {
				t.Fatal(err)
			}
			m.Partition.ID = log.PartitionID(i % 2)
			r.mustWrite(m)
		}
	}
	paths := func() int {
		list, err := r.store().List("")
		if err != nil {
			t.Fatal(err)
		}
		return len(list)
	}
	write(40)
	r.flush(r.f, table)
	first := paths()
	write(20)
	r.flush(r.f, table)
	r.look()
	if m := r.manifest(table); len(m.Files) != paths() || first == 0 || paths() <= first {
		t.Fatalf("%d files in the manifest, %d in the store", len(m.Files), paths())
	}
	// The second flush is as old as the clock says, the changes are all of the same moment: so move
	// it to before the TTL of the second.
	r.clock.Move(67 * time.Minute)
	write(6)
	r.flush(r.f, table)
	number := r.manifest(table).Flush
	r.look()
	m := r.manifest(table)
	if got := r.starts(table); got[0] != 33 || got[1] != 33 {
		// the ledger's timestamps stand still: everything flushed goes
		t.Errorf("the log starts at %v", got)
	}
	if m.Flush <= number {
		t.Errorf("the manifest changed and is still number %d", m.Flush)
	}
	for _, f := range m.Files {
		if f.Flush <= 2 {
			t.Errorf("%s is not expired", f.Path)
		}
	}
	before := paths()
	if r.look(); paths() != before {
		t.Error("files are removed while a query may read them")
	}
	r.clock.Move(time.Minute)
	if r.look(); paths() != len(m.Files) {
		t.Errorf("%d files are left, %d are named", paths(), len(m.Files))
	}
	s, err := r.view().Start(log.Partition{Table: table.ID, ID: 1})
	if err != nil || s.Expired != 30 {
		t.Errorf("expired up to %d, %v", s.Expired, err)
	}
	r.verify()
	write(4)
	r.flush(r.f, table)
	r.verify()
}

// A flush that was planned before files expired is refused and done again.
func TestExpiryFencesFlushes(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, nil)
	table := r.createTable(&catalog.Table{
		Name: "events", Kind: catalog.Stream, Partitions: 1, Options: catalog.TableOptions{TTL: limit.Duration(time.Hour)},
		Versions: []*row.Schema{{Version: 1, Columns: []row.Column{{Name: "n", Type: datum.Type{Kind: datum.BigInt}}}}},
	})
	m, err := table.RowMutation(mutation.Insert, []datum.Value{datum.IntOf(datum.BigInt, 1)})
	if err != nil {
		t.Fatal(err)
	}
	r.mustWrite(m)
	r.flush(r.f, table)
	r.mustWrite(m)
	stale, err := manifest.Fence(r.view(), table) // built as a commit is
	if err != nil {
		t.Fatal(err)
	}
	r.clock.Move(2 * time.Hour)
	r.look()
	if _, err := r.writer().Write(t.Context(), stale); !problem.Is(err, problem.VersionConflict) {
		t.Errorf("a commit from before the expiry: %v", err)
	}
}

// What is dropped takes its starts with it.
func TestDroppedTableForgetsItsStarts(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, func(o *Options) { o.Retention.Age = limit.Duration(time.Hour) })
	table := r.createTable(people(1))
	r.mustWrite(person(r.rig, table, "ada", 1))
	r.flush(r.f, table)
	r.clock.Move(2 * time.Hour)
	if r.look(); r.starts(table)[0] != 1 {
		t.Fatalf("the log starts at %v", r.starts(table))
	}
	r.drop(table)
	if err := r.f.garbage.ForgetDropped(t.Context(), log.AllGroups); err != nil {
		t.Fatal(err)
	}
	if s, err := r.view().Start(log.Partition{Table: table.ID}); err != nil || s.Offset != 0 {
		t.Errorf("start %+v, %v", s, err)
	}
	r.look()
}

// System tables that change all the time do not grow the log for ever; the catalog's log stays
// whole.
func TestSystemTablesLeaveTheLog(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, nil)
	table := r.createTable(people(1))
	rng := rand.New(rand.NewPCG(1, 2))
	jobs := r.m.Catalog().TableByID(catalog.SystemJobs)
	r.scribble(rng, table, 10)
	r.flush(r.f, table)
	r.clock.Move(23 * time.Hour)
	if r.look(); r.starts(jobs)[0] != 0 {
		t.Errorf("the log of system.jobs starts at %d after a day", r.starts(jobs)[0])
	}
	r.clock.Move(4 * time.Hour)
	r.scribble(rng, table, 10)
	r.flush(r.f, table)
	before := len(r.jobs())
	if r.look(); r.starts(jobs)[0] == 0 {
		t.Error("the log of system.jobs has all there ever was")
	}
	if start := r.starts(r.m.Catalog().TableByID(catalog.SystemTables))[0]; start != 0 {
		t.Errorf("the catalog's log starts at %d", start)
	}
	if n := len(r.jobs()); n != before || n == 0 {
		t.Errorf("system.jobs has %d rows, not %d", n, before)
	}
	r.verify()
	r.clock.Move(48 * time.Hour)
	r.look()
	r.verify()
}

// openSpan is a state in which all changes after a position belong to an unfinished result.
type openSpan struct {
	host.Spans
	after *log.Position // nil: the span has ended
}

func (s *openSpan) LastWhole(_ log.TableID, at log.Position) (log.Position, error) {
	return *cmp.Or(s.after, &at), nil
}

func TestRetentionKeepsAnOpenSpan(t *testing.T) {
	t.Parallel()
	var span openSpan
	r := newRetentionRig(t, func(o *Options) {
		span.Spans, o.Spans, o.Retention.Age = o.State.Readiness(), &span, limit.Duration(time.Hour)
	})
	table, rng := r.createTable(people(2)), rand.New(rand.NewPCG(1, 2))
	write := func() []log.Offset {
		r.scribble(rng, table, 50)
		r.flush(r.f, table)
		return []log.Offset{r.End(log.Partition{Table: table.ID}), r.End(log.Partition{Table: table.ID, ID: 1})}
	}
	whole := write()
	span.after = new(r.view().Position())
	all := write()
	r.clock.Move(2 * time.Hour)
	for _, want := range [][]log.Offset{whole, all} {
		r.look()
		if got := r.starts(table); !slices.Equal(got, want) {
			t.Errorf("with a span after %v, the log starts at %v, want %v", span.after, got, want)
		}
		span.after = nil
	}
}
