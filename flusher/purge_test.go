package flusher

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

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
	"kalamlog.dev/kalam/materializer/row"
)

// soloHost is a node whose only files are data files.
type soloHost struct {
	*materializer.Materializer
	flusher atomic.Pointer[Flusher]
	lost    error
	store   objstore.Store
}

func (h *soloHost) Lost(log.Position) error { return h.lost }

func (h *soloHost) EraseHere(ctx context.Context, _ Erasure, dataFiles func() error) error {
	err := dataFiles()
	if s, ok := h.store.(listedStore); ok && err == nil {
		return s.Store.(*filestore.Store).Erase(ctx, anyTable)
	}
	return err
}

func (*soloHost) Barrier(context.Context) (log.Position, error) {
	return log.PositionOf(log.Part{Group: 1, Index: 1}), nil
}

func (h *soloHost) EraseEverywhere(ctx context.Context, e Erasure) error {
	if f := h.flusher.Load(); f != nil {
		return f.Erase(ctx, e)
	}
	return errInjected
}

// startPurge records a purge of the rows that have ever had n = 13, on a node that does not lead.
func startPurge(r *rig) (table *catalog.Table, job string) {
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
		job = report.Job
	})
	r.mustWrite(person(r, table, "ada", 5), person(r, table, "ada", 6))
	return table, job
}

// runPurge leads until the job has ended or the fault has occurred.
func runPurge(r *rig, job string, broken *fault, lost error) (s Status) {
	host := &soloHost{Materializer: r.m, lost: lost, store: r.remote}
	r.change = func(o *Options) { o.Purges, o.Writer = host, faultyWriter{o.Writer, broken} }
	r.withFlusher(func(f *Flusher) {
		host.flusher.Store(f)
		eventually(r.t, "the purge ends", func() bool {
			s, _ = f.storedStatus(job)
			broken.mu.Lock()
			defer broken.mu.Unlock()
			return s.State.Ended() || broken.hit
		})
	})
	return s
}

// TestPurgeCrashAtEveryStep crashes before each file operation, and before and after each write.
func TestPurgeCrashAtEveryStep(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	for n := 0; ; n++ {
		mem, broken := vfs.NewCrashableMem(), &fault{left: n, crash: true}
		r := newRig(t, mem, nil)
		syncRoot(t, mem)
		table, job := startPurge(r)
		r.fs = errorfs.Wrap(mem, broken)
		runPurge(r, job, broken, nil)
		r.fs = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: n % 3 * 50, RNG: rand.New(rand.NewPCG(uint64(n), 0))})
		if s := runPurge(r, job, &fault{left: -1}, nil); s.State != Completed || s.Rows != 2 {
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
	table, job := startPurge(r.rig)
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
	runPurge(r.rig, job, broken, nil)
	r.files.Close()
	hit := broken.heal()

	r.fs = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: n % 3 * 50, RNG: rand.New(rand.NewPCG(uint64(n), 0))})
	r.restart(false) // only the purge deletes objects
	if s := runPurge(r.rig, job, &fault{left: -1}, nil); s.State != Completed || s.Rows != 2 {
		t.Fatalf("%+v", s)
	}
	checkPurged(r.rig, table)
	return hit
}

func checkPurged(r *rig, table *catalog.Table) {
	r.withFlusher(func(f *Flusher) {
		<-f.recovered // removes the files that a power loss has brought back
		r.allJobsEnd(f)
		scan, err := viewTable(f, table.ID, func(v *materializer.View, t *catalog.Table) (*changeScan, error) {
			return f.newChangeScan(r.t.Context(), v, t)
		})
		if err != nil {
			r.t.Fatal(err)
		}
		scan.Removed = nil // shows all that the files hold
		var kept []log.Offset
		err = scan.each(r.t.Context(), 0, 0, func(c *row.Change) error {
			kept = append(kept, c.Offset)
			return nil
		})
		if fmt.Sprint(kept, scan.logStarts, err) != "[2 5 6] [10] <nil>" {
			r.t.Errorf("the files have the offsets %v, the log starts at %v: %v", kept, scan.logStarts, err)
		}
		stored, err := r.store().List("")
		if err != nil || !slices.EqualFunc(stored, scan.Files, func(path string, f manifest.File) bool { return path == f.Path }) {
			r.t.Errorf("the store has %v, the manifest %v: %v", stored, scan.Files, err)
		}
	})
}

func TestPurgeFailsIfItsOffsetsWereLost(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), nil)
	table, job := startPurge(r)
	if s := runPurge(r, job, &fault{left: -1}, errInjected); s.State != Failed || r.End(log.Partition{Table: table.ID}) != 9 {
		t.Errorf("the job is %+v, or has deleted a row", s)
	}
}
