package flusher

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/purge"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/filestore"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
)

// soloHost is a node whose only files are data files.
type soloHost struct {
	*materializer.Materializer
	flusher atomic.Pointer[Flusher]
	lost    error
	store   objstore.Store
}

func (*soloHost) Placement() *log.Placement { return nil }

func (h *soloHost) Lost(log.Position) error { return h.lost }

func (h *soloHost) EraseHere(ctx context.Context, _ purge.Erasure, dataFiles func() error) error {
	err := dataFiles()
	if s, ok := h.store.(listedStore); ok && err == nil {
		return s.Store.(*filestore.Store).Erase(ctx, anyTable)
	}
	return err
}

func (*soloHost) Barrier(context.Context) (log.Position, error) {
	return log.PositionOf(log.Part{Group: 1, Index: 1}), nil
}

func (h *soloHost) EraseEverywhere(ctx context.Context, e purge.Erasure) error {
	if f := h.flusher.Load(); f != nil {
		return f.Erase(ctx, e)
	}
	return errInjected
}

// startPurge records a purge of the rows that have ever had n = 13, on a node that does not lead.
func startPurge(r *rig) (table *catalog.Table, id string) {
	def := people(1)
	if r.remote != nil {
		def.Name, def.Options.Storage = "purged", "lake"
	}
	table = r.createTable(def)
	r.mustWrite(person(r, table, "ada", 1), person(r, table, "al", 13), person(r, table, "amy", 2), person(r, table, "ada", 13))
	r.withFlusher(func(f *Flusher) { r.flush(f, table) })
	r.mustWrite(removal(r, table, "al"), person(r, table, "al", 3), person(r, table, "amy", 4))
	r.change = func(o *Options) { o.Purges, o.Leads = &soloHost{Materializer: r.m}, func() bool { return false } }
	r.withFlusher(func(f *Flusher) {
		commit := func(ms []mutation.Mutation) error { return r.write(ms...) }
		match := func(r datum.Row) (bool, error) { return r.Column(1).Int() == 13, nil }
		report, err := f.Purge(r.t.Context(), manifest.PurgeRequest{Table: table, Match: match, Commit: commit})
		if err != nil {
			r.t.Fatal(err)
		}
		id = report.Job
	})
	r.mustWrite(person(r, table, "ada", 5), person(r, table, "ada", 6))
	return table, id
}

// runPurge leads until the job has ended or the fault has occurred.
func runPurge(r *rig, id string, broken *fault, lost error) (s job.Status) {
	host := &soloHost{Materializer: r.m, lost: lost, store: r.remote}
	r.change = func(o *Options) { o.Purges, o.Writer = host, faultyWriter{o.Writer, broken} }
	r.withFlusher(func(f *Flusher) {
		host.flusher.Store(f)
		eventually(r.t, "the purge ends", func() bool {
			s, _ = job.Load(f.node, id)
			broken.mu.Lock()
			defer broken.mu.Unlock()
			return s.State.Ended() || broken.hit
		})
	})
	return s
}

func TestSearchOutlastsAnotherPurge(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), nil)
	table, id := startPurge(r)
	finishOther := sync.OnceFunc(func() { runPurge(r, id, &fault{left: -1}, nil) })
	r.withFlusher(func(f *Flusher) {
		match := func(r datum.Row) (bool, error) {
			if r.Column(1).Int() != 4 {
				return false, nil
			}
			finishOther() // this deletes the file with the row's earlier version
			return true, nil
		}
		report, err := f.Purge(t.Context(), manifest.PurgeRequest{Table: table, Match: match})
		if err != nil || report.Rows != 1 {
			t.Errorf("%+v, %v", report, err)
		}
	})
}

// TestPurgeCrashAtEveryStep crashes before each file operation, and before and after each write.
func TestPurgeCrashAtEveryStep(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	for n := 0; ; n++ {
		mem, broken := vfs.NewCrashableMem(), &fault{left: n, crash: true}
		r := newRig(t, mem, nil)
		syncRoot(t, mem)
		table, id := startPurge(r)
		r.fs = errorfs.Wrap(mem, broken)
		runPurge(r, id, broken, nil)
		r.fs = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: n % 3 * 50, RNG: rand.New(rand.NewPCG(uint64(n), 0))})
		if s := runPurge(r, id, &fault{left: -1}, nil); s.State != job.Completed || s.Rows != 2 {
			t.Fatalf("step %d: %+v", n, s)
		}
		if checkPurged(r, table); t.Failed() || !broken.hit {
			t.Logf("step %d", n)
			return
		}
	}
}

// crashRemotePurgeAt also crashes at each request: after a 503, during a stall and after a lost reply.
func crashRemotePurgeAt(t *testing.T, server *s3test.Server, n int) bool {
	mem, broken := vfs.NewCrashableMem(), &fault{left: -1, crash: true}
	r := newRemoteRig(t, server, errorfs.Wrap(mem, broken), nil)
	syncRoot(t, mem)
	r.restart(false)
	table, id := startPurge(r.rig)
	broken.mu.Lock()
	broken.left = n
	broken.mu.Unlock()
	r.proxy.Choose(func(*http.Request) s3test.Fault {
		for _, f := range []s3test.Fault{s3test.Unavailable, s3test.Stall, s3test.LoseReply} {
			if broken.step() != nil {
				return f
			}
		}
		return s3test.None
	})
	runPurge(r.rig, id, broken, nil)
	r.files.Close()
	hit := broken.heal()

	r.fs = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: n % 3 * 50, RNG: rand.New(rand.NewPCG(uint64(n), 0))})
	r.restart(false) // only the purge deletes objects
	if s := runPurge(r.rig, id, &fault{left: -1}, nil); s.State != job.Completed || s.Rows != 2 {
		t.Fatalf("%+v", s)
	}
	checkPurged(r.rig, table)
	return hit
}

func checkPurged(r *rig, table *catalog.Table) {
	r.withFlusher(func(f *Flusher) {
		<-f.recovered // removes the files that a power loss has brought back
		r.allJobsEnd(f)
		files, err := history.Read(r.view(), table)
		if err != nil {
			r.t.Fatal(err)
		}
		var kept []log.Offset
		for c, err := range fileset.NewReader(r.store(), nil).Rows(table, files.Runs(), 0) { // includes removed changes
			if err != nil {
				r.t.Fatal(err)
			}
			kept = append(kept, c.Offset)
		}
		if end := r.End(log.Partition{Table: table.ID}); fmt.Sprint(kept, files.LogStarts, end) != "[2 5 6] [10] 10" {
			r.t.Errorf("the files have the offsets %v, the log starts at %v and ends at %d", kept, files.LogStarts, end)
		}
		stored, err := r.store().List("")
		if err != nil || !slices.EqualFunc(stored, files.Files, func(path string, f manifest.File) bool { return path == f.Path }) {
			r.t.Errorf("the store has %v, the manifest %v: %v", stored, files.Files, err)
		}
	})
}

func TestPurgeFailsIfItsOffsetsWereLost(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), nil)
	table, id := startPurge(r)
	if s := runPurge(r, id, &fault{left: -1}, errInjected); s.State != job.Failed || r.End(log.Partition{Table: table.ID}) != 9 {
		t.Errorf("the job is %+v, or has deleted a row", s)
	}
}
