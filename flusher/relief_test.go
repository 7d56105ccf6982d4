package flusher

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// fillingDisk is full from the second time that it is asked. While it is exhausted, it also refuses
// batches that free space.
type fillingDisk struct {
	host.Writer
	asked     atomic.Int64
	exhausted atomic.Bool
	exhausts  bool // when it becomes full
}

func (d *fillingDisk) room() error {
	n := d.asked.Add(1)
	if n < 2 {
		return nil
	}
	if n == 2 {
		d.exhausted.Store(d.exhausts)
	}
	return problem.New(problem.DiskFull, "full")
}

func (d *fillingDisk) Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	if d.exhausted.Load() || d.asked.Load() >= 2 && !b.Propose.FreesSpace {
		return materializer.WriteReceipt{}, problem.New(problem.DiskFull, "full")
	}
	return d.Writer.Write(ctx, b)
}

func TestJobThatRunsOutOfSpaceIsRecordedAsFailed(t *testing.T) {
	t.Parallel()
	for _, exhausts := range []bool{false, true} {
		disk := &fillingDisk{exhausts: exhausts}
		r := newRig(t, vfs.NewMem(), func(o *Options) { disk.Writer, o.Writer, o.Room = o.Writer, disk, disk.room })
		table := r.createTable(people(1))
		r.scribble(rand.New(rand.NewPCG(1, 2)), table, 10)
		r.withFlusher(func(f *Flusher) {
			s, err := flushAndWait(t, f, table)
			if err != nil || s.State != job.Failed {
				t.Fatalf("the job ended as %+v, %v", s, err)
			}
			if disk.exhausted.Swap(false) {
				newScheduler(f).tick(t.Context())
			}
			v := r.view()
			for row, err := range v.Scan(v.Catalog().TableByID(catalog.SystemJobs), 0, storage.Range{}) {
				if err != nil || job.Decode(row.Row).State != job.Failed {
					t.Errorf("system.jobs has %+v, %v", job.Decode(row.Row), err)
				}
			}
		})
	}
}
