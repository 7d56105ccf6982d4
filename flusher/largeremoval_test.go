package flusher

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/flusher/eviction"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// TestOnePassEvictsSeveralBatches stops the clock, so that no second pass becomes due.
func TestOnePassEvictsSeveralBatches(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, nil)
	def := people(1)
	def.Kind, def.Evicts, def.Options.LocalRetention = catalog.Events, true, limit.Duration(time.Hour)
	def.Versions[0].Key, def.Versions[0].Columns[1].NotNull = []int{0, 1}, true
	table := r.createTable(def)
	const flushed = 5000
	events := make([]mutation.Mutation, flushed+1)
	for i := range events {
		events[i] = person(r.rig, table, "ann", int64(i+1))
		events[i].Op = mutation.Insert
	}
	r.mustWrite(events[:flushed]...)
	r.flush(r.f, table)
	r.mustWrite(events[flushed])
	r.clock.Move(2 * time.Hour)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		eviction.New(r.f.node, prometheus.NewCounter(prometheus.CounterOpts{Name: "evicted"})).Run(ctx, time.Millisecond)
	})
	eventually(t, "only the unflushed event is left", func() bool {
		left := 0
		for range r.view().Evictable(table, 0, nil) {
			left++
		}
		return left == 1
	})
}

// TestHistoryStartsOfALargeRemoval checks each state that a crash could leave.
func TestHistoryStartsOfALargeRemoval(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, nil)
	table := r.createTable(people(1))
	r.mustWrite(person(r.rig, table, "ann", 1))
	r.flush(r.f, table)
	read := func() *history.Table {
		files, err := history.Read(r.view(), table)
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	start, offsets := manifest.HistoryStart{Offset: 36 << 20, Time: 1000}, manifest.Offsets{0: roaring64.New()}
	for at := uint64(0); at < uint64(start.Offset); at += 15 { // takes a bit for each offset
		offsets[0].Add(at)
	}
	batches := 0
	commit := func(_ context.Context, _ log.TableID, plan host.Plan) error {
		planned, err := plan(r.view(), table)
		for _, b := range planned {
			r.mustWrite(b.Mutations...)
			batches++
			now := read()
			if got := now.HistoryStarts[0]; got.Time != start.Time || (got == start) != (now.Removed.Count() == offsets.Count()) {
				t.Errorf("after batch %d, the start is %+v and %d offsets are removed", batches, got, now.Removed.Count())
			}
		}
		return err
	}
	err := history.MoveStarts(t.Context(), commit, read(), map[log.PartitionID]manifest.HistoryStart{0: start}, offsets)
	if got := read().HistoryStarts[0]; err != nil || got != start || batches < 3 {
		t.Errorf("after %d batches, the start is %+v: %v", batches, got, err)
	}
}
