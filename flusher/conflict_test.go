package flusher

import (
	"cmp"
	"context"
	"io/fs"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// TestJobIsRepeatedAfterAConflict lets another node commit while a job replicates its files.
func TestJobIsRepeatedAfterAConflict(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{job.Flush, job.Compact} {
		for name, c := range map[string]struct {
			conflicts int
			deposed   bool
			failure   error // of the replication
			want      job.State
		}{
			"leader":        {conflicts: 5, want: job.Completed},
			"files removed": {conflicts: 1, failure: fs.ErrNotExist, want: job.Completed},
			"former leader": {conflicts: 1, deposed: true, want: job.Failed},
		} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				t.Parallel()
				var deposed atomic.Bool
				replicate := func() error { return nil }
				r := newRetentionRig(t, func(o *Options) {
					smallFiles(o)
					o.Leads = func() bool { return !deposed.Load() }
					o.Replicate = func(context.Context, []manifest.File) error { return replicate() }
				})
				table, rng := r.createTable(people(2)), rand.New(rand.NewPCG(1, 2))
				for range 2 {
					r.scribble(rng, table, 30)
					r.flush(r.f, table)
				}
				if kind == job.Flush {
					r.scribble(rng, table, 30)
				}
				replicate = func() error {
					if c.conflicts == 0 {
						return nil
					}
					c.conflicts--
					deposed.Store(c.deposed)
					return cmp.Or(takeNumber(t.Context(), r.f, table), c.failure)
				}
				id, err := r.f.jobs.Start(t.Context(), job.Request{Kind: kind, Full: kind == job.Compact, Table: table})
				if err != nil {
					t.Fatal(err)
				}
				s, err := r.f.Wait(shortContext(t), id)
				if err != nil || s.State != c.want || c.conflicts > 0 || s.State == job.Failed && !strings.Contains(s.Error, "change of leader") {
					t.Fatalf("the job ended as %+v, %v, with %d conflicts left", s, err, c.conflicts)
				}
				r.stored(table)
			})
		}
	}
}

func TestFormerLeaderLeavesItsJobToTheLeader(t *testing.T) {
	t.Parallel()
	var stall, deposed atomic.Bool
	stall.Store(true)
	r := newRetentionRig(t, func(o *Options) {
		o.Leads = func() bool { return !deposed.Load() }
		o.Replicate = func(ctx context.Context, _ []manifest.File) error {
			if stall.Swap(false) {
				deposed.Store(true)
				<-ctx.Done()
			}
			return ctx.Err()
		}
	})
	table := r.createTable(people(2))
	r.scribble(rand.New(rand.NewPCG(1, 2)), table, 30)
	s, err := flushAndWait(t, r.f, table)
	if err != nil {
		t.Fatal(err)
	}
	deposed.Store(false)
	newScheduler(r.f).tick(t.Context())
	r.allJobsEnd(r.f)
	s.State = job.Running
	if err := job.Record(t.Context(), r.f.node, &s); err != nil { // a delayed progress report
		t.Fatal(err)
	}
	if s, err = job.Load(r.f.node, s.ID); err != nil || s.State != job.Failed || !strings.Contains(s.Error, "redone as job") {
		t.Errorf("the interrupted job is %+v, %v", s, err)
	}
	if rows, _ := r.stored(table); rows == 0 {
		t.Error("the table was not flushed")
	}
}

func TestInterruptedJobFollowsItsTableUnlessKilled(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, nil)
	table := r.createTable(people(2))
	r.flush(r.f, table) // waits for the recovery
	r.scribble(rand.New(rand.NewPCG(1, 2)), table, 30)
	for _, killed := range []bool{true, false} {
		s := job.Status{ID: job.NewID(job.Flush, r.clock), Kind: job.Flush, Table: "former name", State: job.Running, Location: manifest.TableFolder(table)}
		err := job.Record(t.Context(), r.f.node, &s)
		if err == nil && killed {
			err = r.f.Kill(t.Context(), s.ID, true)
		}
		if err := cmp.Or(err, r.f.jobs.Redo(t.Context())); err != nil {
			t.Fatal(err)
		}
		r.allJobsEnd(r.f)
		if rows, _ := r.stored(table); (rows == 0) != killed {
			t.Errorf("killed: %t, but %d rows are flushed", killed, rows)
		}
	}
}

// takeNumber makes an empty commit.
func takeNumber(ctx context.Context, f *Flusher, table *catalog.Table) error {
	batches, err := host.ReadTable(f.node, table.ID, func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
		number, err := manifest.Version(v, t.ID)
		if err != nil {
			return nil, err
		}
		return (&manifest.Commit{Table: t, Flush: number + 1}).Batches(v, manifest.DefaultBatchBytes)
	})
	if err == nil {
		_, err = f.node.Writer.Write(ctx, batches[0])
	}
	return err
}
