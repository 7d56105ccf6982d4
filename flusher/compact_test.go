package flusher

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// withHistory creates a table that keeps replaced rows for an hour.
func (r *rig) withHistory() *catalog.Table {
	def := people(2)
	def.Options.History = limit.Duration(time.Hour)
	return r.createTable(def)
}

func (r *rig) compact(f *Flusher, t *catalog.Table) (job.Status, error) {
	id, err := f.Compact(shortContext(r.t), t)
	if err != nil {
		return job.Status{}, err
	}
	return f.Wait(shortContext(r.t), id)
}

func (r *rig) mustCompact(f *Flusher, t *catalog.Table) {
	r.t.Helper()
	if s, err := r.compact(f, t); err != nil || s.State != job.Completed {
		r.t.Fatalf("compaction ended as %+v, %v", s, err)
	}
}

// stored verifies all data, checks that no file is orphaned, and counts the rows in files and the
// current ones among them.
func (r *rig) stored(t *catalog.Table) (rows, current int64) {
	r.t.Helper()
	(&retentionRig{rig: r}).verify()
	m := r.manifest(t)
	if paths, err := r.store().List(""); err != nil || len(paths) != len(m.Files) {
		r.t.Fatalf("the store has %v, %v, and the manifest %d files", paths, err, len(m.Files))
	}
	for _, run := range m.Runs() {
		rows += run.Rows
	}
	for _, end := range m.Flushed {
		current += int64(end)
	}
	return rows, current - m.Superseded.Count()
}

func (r *retentionRig) schedule(s *scheduler) {
	r.t.Helper()
	if err := s.check(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	r.allJobsEnd(r.f)
}

func smallFiles(o *Options) { o.CompactAfter, o.FileRows, o.FileGrace = 3, 200, -1 }

func TestSmallFlushesAreJoined(t *testing.T) {
	t.Parallel()
	for sharding, most := range map[string]int{"": 8, "alphabetic": 8 * 3} {
		r := newRetentionRig(t, smallFiles)
		r.letters = 3
		def := people(2)
		def.Options.Sharding, def.Options.Age = sharding, limit.Unlimited
		table, s, rng := r.createTable(def), newScheduler(r.f), rand.New(rand.NewPCG(5, 6))
		for range 30 {
			r.scribble(rng, table, 30)
			r.flush(r.f, table)
			r.schedule(s)
			if m := r.check(table); len(m.Files) > most {
				t.Errorf("%q: %d files after flush %d", sharding, len(m.Files), m.Flush)
			}
		}
	}
}

// TestUpdatedTableLevelsOff updates a few rows of a large file, which is therefore not rewritten.
func TestUpdatedTableLevelsOff(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, smallFiles)
	table, s, rng := r.withHistory(), newScheduler(r.f), rand.New(rand.NewPCG(1, 2))
	r.scribble(rng, table, 400)
	r.letters = 2
	for range 25 {
		r.flush(r.f, table)
		r.clock.Move(2 * time.Hour)
		r.schedule(s)
		if rows, current := r.stored(table); rows > 2*current {
			t.Fatalf("%d rows are stored for %d current ones", rows, current)
		}
		r.scribble(rng, table, 100)
	}
	r.mustCompact(r.f, table)
	if rows, current := r.stored(table); rows != current {
		t.Errorf("%d rows remain for %d current ones", rows, current)
	}
}

func TestCompactionConvertsOldSchemas(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, smallFiles)
	def := people(1)
	def.Options.Age, def.Versions[0].Columns[1].NotNull = limit.Unlimited, true
	table, rng := r.createTable(def), rand.New(rand.NewPCG(3, 4))
	r.letters = 1
	r.scribble(rng, table, 50)
	r.flush(r.f, table)
	next := *table.Schema()
	next.Version = 2
	next.Columns = append(slices.Clone(next.Columns), row.Column{ID: 4, Name: "more", Type: datum.Type{Kind: datum.BigInt}})
	table = r.alter(table, &next)
	r.scribble(rng, table, 50)
	r.mustCompact(r.f, table)
	if files := r.check(table).Files; len(files) != 1 || files[0].Schema != 2 {
		t.Errorf("the files are %+v", files)
	}
}

func TestMissingFileFailsOnlyCompaction(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, smallFiles)
	table := r.createTable(people(1))
	r.mustWrite(person(r.rig, table, "ada", 1))
	r.flush(r.f, table)
	if err := r.store().Delete(r.manifest(table).Files[0].Path); err != nil {
		t.Fatal(err)
	}
	r.mustWrite(person(r.rig, table, "ada", 2))
	if s, err := r.compact(r.f, table); err != nil || s.State != job.Failed || len(r.manifest(table).Files) != 2 {
		t.Errorf("job %+v, %v, files %+v", s, err, r.manifest(table).Files)
	}
}

// TestThrottledCompaction has a bandwidth at which the job would take hours.
func TestThrottledCompaction(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, func(o *Options) { o.Bandwidth, o.FileRows, o.FileGrace = 1, 1<<20, -1 })
	table, rng := r.createTable(people(1)), rand.New(rand.NewPCG(7, 8))
	for range 2 {
		r.scribble(rng, table, 1024) // a compaction pauses after this many rows
		r.flush(r.f, table)
	}
	id, err := r.f.Compact(t.Context(), table)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "a new file", func() bool {
		paths, _ := r.store().List("")
		return len(paths) > 2
	})
	if next, err := r.f.Compact(t.Context(), table); err != nil || next == id || r.f.Kill(t.Context(), next, true) != nil {
		t.Errorf("a second compaction is job %s, %v", next, err)
	}
	r.scribble(rng, table, 10)
	r.flush(r.f, table)
	if err := r.f.Kill(t.Context(), id, true); err != nil {
		t.Fatal(err)
	}
	if s, err := r.f.Wait(t.Context(), id); err != nil || s.State != job.Cancelled {
		t.Errorf("job %+v, %v", s, err)
	}
	r.stored(table)
}

// TestFlushesDoNotOutrunACompaction has a bandwidth at which the job would take hours.
func TestFlushesDoNotOutrunACompaction(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, func(o *Options) { o.Bandwidth, o.FileRows, o.FileGrace = 1, 300, -1 })
	table := r.createTable(people(1))
	const runs, rows = 20, 256 // five runs make a step
	for i := range runs {
		r.writePeople(table, i*rows, rows)
		r.flush(r.f, table)
	}
	id, err := r.f.Compact(t.Context(), table)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "a new file", func() bool {
		paths, _ := r.store().List("")
		return len(paths) > len(r.manifest(table).Files)
	})
	r.writePeople(table, runs*rows, runs*rows)
	r.flush(r.f, table)
	if s, err := r.f.Wait(shortContext(t), id); err != nil || s.State != job.Completed {
		t.Errorf("job %+v, %v", s, err)
	}
	r.stored(table)
}

// crashCompactionAt reports whether the compaction had an n-th step.
func crashCompactionAt(t *testing.T, n, unsynced int) bool {
	t.Helper()
	mem, broken, rng := vfs.NewCrashableMem(), &fault{left: -1, crash: true}, rand.New(rand.NewPCG(uint64(n), uint64(unsynced)))
	r := newRig(t, mem, func(o *Options) {
		smallFiles(o)
		o.Writer = faultyWriter{o.Writer, broken}
	})
	syncRoot(t, mem)
	r.fs, r.letters = errorfs.Wrap(mem, broken), 2
	table := r.withHistory()
	r.withFlusher(func(f *Flusher) {
		for range 2 {
			r.scribble(rng, table, 40)
			r.flush(f, table)
		}
		broken.left = n
		_, _ = r.compact(f, table)
	})
	hit := broken.heal()
	r.fs = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: unsynced, RNG: rng})
	r.withFlusher(func(f *Flusher) {
		<-f.recovered
		r.allJobsEnd(f)
		r.stored(table)
		r.mustCompact(f, table)
		if rows, current := r.stored(table); rows != current {
			t.Fatalf("step %d: %d rows remain for %d current ones", n, rows, current)
		}
	})
	return hit
}
