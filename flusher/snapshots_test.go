package flusher

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/lake"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/row"
)

const snapshotAge = 10 * time.Hour

// lakeRig has a flushed table with replaced rows.
type lakeRig struct {
	*retentionRig
	people *catalog.Table
	rng    *rand.Rand
}

func newLakeRig(t *testing.T, change func(*Options)) *lakeRig {
	r := &lakeRig{retentionRig: newRetentionRig(t, change), rng: rand.New(rand.NewPCG(1, 2))}
	r.people, r.letters = r.withHistory(), 2
	r.changeAndFlush()
	return r
}

func (r *lakeRig) changeAndFlush() {
	r.scribble(r.rng, r.people, 40)
	r.flush(r.f, r.people)
}

// publisherSteps calls step before each read of a publisher, and before and after each write.
type publisherSteps struct {
	rig  *lakeRig
	step func() error
}

func (s publisherSteps) Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error) {
	if err := s.step(); err != nil {
		return nil, err
	}
	return s.rig.Read(p, from, maxBytes)
}

func (s publisherSteps) open(_ context.Context, f manifest.File) (objstore.Reader, error) {
	if err := s.step(); err != nil {
		return nil, err
	}
	return s.rig.store().Open(f.Path)
}

func (s publisherSteps) Write(ctx context.Context, b *mutation.Batch) (receipt materializer.WriteReceipt, err error) {
	if err = s.step(); err == nil {
		receipt, err = s.rig.writer().Write(ctx, b)
	}
	if err == nil {
		err = s.step()
	}
	return receipt, err
}

func (r *lakeRig) publisher(step func() error) *lake.Publisher {
	steps := publisherSteps{r, step}
	return lake.New(lake.Options{
		Clock: r.clock, Log: steps, State: r.m, Writer: steps, Open: steps.open, Age: snapshotAge,
		Cluster: "test", Upgraded: func() bool { return true },
	})
}

// publish loads the table with a new publisher, which calls interrupt at the step with that number.
func (r *lakeRig) publish(step int, interrupt func() error) (reached bool, err error) {
	_, err = r.publisher(func() error {
		if step--; step != 0 {
			return nil
		}
		reached = true
		return interrupt()
	}).Load(r.t.Context(), r.people)
	return reached, err
}

// load publishes the table, and compares all snapshots with the log up to their positions.
func (r *lakeRig) load() []*manifest.Snapshot {
	r.t.Helper()
	if _, err := r.publish(0, nil); err != nil {
		r.t.Fatal(err)
	}
	all := r.snapshots()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range all {
		at, _ := log.ParsePosition(s.Position)
		rows := int64(0)
		for p, end := range s.Ends {
			for _, record := range r.mu.records[log.Partition{Table: s.Table, ID: p}] {
				included := record.Index <= at.Part(1).Index
				if c, err := row.DecodeChange(record); err != nil || included != (record.Offset < end) {
					r.t.Fatalf("the offsets %v are not those of position %s: %v", s.Ends, at, err)
				} else if included {
					rows += map[row.ChangeOp]int64{row.Inserted: 1, row.Deleted: -1}[c.Op]
				}
			}
		}
		if rows != s.Rows {
			r.t.Fatalf("snapshot %d has %d rows, and position %s has %d", s.ID, s.Rows, at, rows)
		}
	}
	return all
}

func (r *lakeRig) snapshots() []*manifest.Snapshot {
	all, err := manifest.Snapshots(r.view(), r.people.ID)
	if err != nil {
		r.t.Fatal(err)
	}
	return all
}

func (r *lakeRig) expire(after time.Duration, left int) {
	r.t.Helper()
	r.clock.Move(after)
	if err := newScheduler(r.f).pruner.ExpireSnapshots(r.t.Context()); err != nil || len(r.snapshots()) != left {
		r.t.Fatalf("%d snapshots are left, want %d: %v", len(r.snapshots()), left, err)
	}
}

func TestPublicationInterruptedAtEveryStep(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*lakeRig) error{
		"other node": func(r *lakeRig) error { r.load(); return nil },
		"flush":      func(r *lakeRig) error { r.changeAndFlush(); return nil },
		"compaction": func(r *lakeRig) error { r.clock.Move(2 * time.Hour); r.mustCompact(r.f, r.people); return nil },
	} {
		for step := 1; ; step++ {
			r, published := newLakeRig(t, nil), 0
			reached, err := r.publish(step, func() error { published = len(r.snapshots()); return interrupt(r) })
			if !reached && step > 5 {
				break
			}
			if !reached || err != nil {
				t.Fatalf("%s at step %d: %v", name, step, err)
			}
			// A manifest that has been replaced is never published afterwards.
			if all := r.load(); len(all) > published+1 || all[len(all)-1].Flush != r.manifest(r.people).Flush {
				t.Errorf("%s at step %d: %d snapshots, the last is %+v", name, step, len(all), all[len(all)-1])
			}
		}
	}
}

func TestPartialFlushIsNotPublished(t *testing.T) {
	t.Parallel()
	r := newLakeRig(t, nil)
	r.load()
	r.scribble(r.rng, r.people, 40)
	j, err := r.f.jobs.Submit(t.Context(), job.Request{Kind: job.Flush, Table: r.people, Slice: job.Slice{0: r.End(log.Partition{Table: r.people.ID})}})
	if err != nil || j.Await(t.Context()) != nil || len(r.load()) != 1 {
		t.Fatalf("%d snapshots, %v", len(r.snapshots()), err)
	}
	r.expire(2*snapshotAge, 0)
	if _, err := r.publish(0, nil); !problem.Is(err, problem.NotReady) {
		t.Errorf("without an earlier snapshot: %v", err)
	}
	r.flush(r.f, r.people)
	r.load()
}

func TestPublicationBetweenBatchesOfFlush(t *testing.T) {
	t.Parallel()
	r := newLakeRig(t, nil)
	all := roaring64.New()
	all.AddRange(0, 40)
	batches, err := (&manifest.Commit{Table: r.people, Flush: 2, Superseded: manifest.Offsets{0: all}}).Batches(r.view(), 1)
	if err != nil || len(batches) != 2 {
		t.Fatalf("%d batches, %v", len(batches), err)
	}
	r.mustWrite(batches[0].Mutations...)
	r.load()
	r.mustWrite(batches[1].Mutations...)
}

// TestSnapshotsOfPartlyCompactedTable has rows whose successors are no longer in any file.
func TestSnapshotsOfPartlyCompactedTable(t *testing.T) {
	t.Parallel()
	r := newLakeRig(t, smallFiles)
	s := newScheduler(r.f)
	r.letters = 30
	r.scribble(r.rng, r.people, 600)
	r.letters = 1
	for range 6 {
		r.changeAndFlush()
		r.expire(2*snapshotAge, 0)
		r.schedule(s)
		r.load()
	}
}

func TestSnapshotsExpire(t *testing.T) {
	t.Parallel()
	var room atomic.Pointer[error]
	room.Store(new(error))
	r := newLakeRig(t, func(o *Options) {
		o.Room = func() error { return *room.Load() }
	})
	r.expire(0, 0) // a flush alone publishes nothing
	r.load()
	r.changeAndFlush()
	r.load()
	r.expire(snapshotAge, 2)
	r.load() // extends only the current one
	r.expire(snapshotAge, 1)
	r.changeAndFlush()
	r.load()
	r.expire(0, 2)
	room.Store(new(error(log.ErrReserved)))
	r.expire(0, 2)
	room.Store(new(error(problem.New(problem.DiskFull, "full"))))
	r.expire(0, 1)
	r.expire(2*snapshotAge, 0)
}

func TestReaderWaitsAfterFailedCompaction(t *testing.T) {
	t.Parallel()
	r := newLakeRig(t, nil)
	failed := job.Status{
		ID: job.NewID(job.Compact, r.clock), Kind: job.Compact, Namespace: r.people.Namespace, Table: r.people.Name,
		State: job.Failed, Finished: r.clock.Now().UnixMicro(),
	}
	if err := job.Record(t.Context(), r.f.node, &failed); err != nil {
		t.Fatal(err)
	}
	if _, err := r.f.CompactForReader(t.Context(), r.people); !problem.Is(err, problem.NotReady) {
		t.Errorf("after a failure: %v", err)
	}
	r.clock.Move(10 * time.Minute) // until a failed compaction is retried
	if id, err := r.f.CompactForReader(t.Context(), r.people); id != "" || err != nil {
		t.Errorf("for files that need no rewrite: job %q, %v", id, err)
	}
}
