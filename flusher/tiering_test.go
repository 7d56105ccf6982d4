package flusher

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/repair"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/tier"
)

// tieredBatches is the number of batches of each topic. Each has its own segment.
const tieredBatches = 2

// tieredRig is a real log with a Flusher whose files and writes can fail.
type tieredRig struct {
	*node
	clock   *clock.Manual
	broken  *fault
	files   objstore.Store // without faults
	options Options
	missing repair.FileState // of a file that the store lacks
	paused  atomic.Bool
}

func newTieredRig(t *testing.T) *tieredRig {
	n, mem := openNode(t, t.TempDir(), func(o *log.Options) { o.SegmentBytes = 1 }), vfs.NewMem()
	ms, err := ddl.Edit(n.m.Catalog()).CreateNamespace(catalog.TopicNamespace, 1).Result()
	if err == nil {
		err = mem.MkdirAll(dataDir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	n.write(ms...)
	r := &tieredRig{node: n, clock: clock.NewManual(time.Now()), broken: &fault{left: -1}, files: objstore.NewDir(mem, dataDir)}
	r.options = Options{
		Log: n.log, State: n.m, Writer: faultyWriter{n.writer, r.broken}, Store: objstore.NewDir(errorfs.Wrap(mem, r.broken), dataDir),
		Strategies: n.flusher.options.Strategies, CheckInterval: -1, FileGrace: -1, Clock: r.clock,
		Retention: limit.Retention{Age: limit.Unlimited}, RestoreFile: r.restoreFile,
		Held: func(int64) bool { return r.paused.Load() },
	}
	r.restart()
	return r
}

func (r *tieredRig) restoreFile(_ context.Context, f manifest.File) (repair.FileState, error) {
	if file, err := r.files.Open(f.Path); err == nil {
		return repair.FileIntact, file.Close()
	}
	return r.missing, nil
}

func (r *tieredRig) restart() {
	r.t.Helper()
	err := r.flusher.Close()
	if err == nil {
		r.flusher, err = New(r.options)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	<-r.flusher.recovered
}

func (r *tieredRig) createTopic(name string, age limit.Duration) *catalog.Table {
	r.t.Helper()
	def := catalog.NewTopicTable(name, catalog.Topic{Partitions: 1, Config: map[string]string{catalog.RemoteStorage: "true", "segment.ms": "1"}})
	def.Options.Age = age
	table, ms, err := ddl.Edit(r.m.Catalog()).CreateTable(def, 1)
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(ms...)
	for i := range tieredBatches {
		r.write(kafkarecord.PublishBatch(table, 0, keyed(-1, 0, fmt.Sprint("key=", i))))
	}
	return table
}

func (r *tieredRig) segments(t *catalog.Table) []manifest.Segment {
	r.t.Helper()
	all, err := host.Read(r.flusher.node, func(v *materializer.View) (map[log.PartitionID][]manifest.Segment, error) {
		return manifest.Segments(v, t.ID)
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return all[log.FirstBatches]
}

// maintainUntil runs the manager, and lets the time pass after which it retries.
func (r *tieredRig) maintainUntil(what string, done func() bool) {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { r.flusher.tiering.Run(ctx, r.flusher.recovered, time.Millisecond) })
	eventually(r.t, what, func() bool {
		r.clock.Move(time.Second)
		return done()
	})
}

func (r *tieredRig) upload(t *catalog.Table) {
	r.t.Helper()
	r.maintainUntil("all batches are uploaded", func() bool { return manifest.SegmentsEnd(r.segments(t)) == tieredBatches })
}

// checkSegments expects each batch of t in exactly one intact segment.
func (r *tieredRig) checkSegments(t *catalog.Table) {
	r.t.Helper()
	next := log.Offset(0)
	for _, s := range r.segments(t) {
		if err := tier.Copy(io.Discard, r.files, &s.File); err != nil || s.First != next {
			r.t.Errorf("the segment at offset %d begins at %d: %v", next, s.First, err)
		}
		next = s.Last + 1
	}
	if next != tieredBatches {
		r.t.Errorf("the segments end at offset %d", next)
	}
}

func (r *tieredRig) checkNoOrphans() {
	r.t.Helper()
	named, err := host.Read(r.flusher.node, manifest.ServedPaths)
	if err != nil {
		r.t.Fatal(err)
	}
	paths, err := r.files.List(manifest.DataFolder)
	orphans := slices.DeleteFunc(paths, func(path string) bool {
		_, ok := named[path]
		return ok
	})
	if err != nil || len(orphans) > 0 {
		r.t.Errorf("no manifest names %q (%v)", orphans, err)
	}
}

func TestUploadOfSegmentsWithAFaultAtEveryStep(t *testing.T) {
	t.Parallel()
	r := newTieredRig(t)
	for n := 0; ; n++ {
		topic := r.createTopic(fmt.Sprint("t", n), 0)
		r.broken.left, r.broken.hit = n, false
		r.upload(topic)
		hit := r.broken.heal()
		r.checkSegments(topic)
		r.restart()
		r.checkSegments(topic)
		r.checkNoOrphans()
		if t.Failed() {
			t.Fatalf("fault at step %d", n)
		}
		if !hit {
			t.Logf("%d steps", n)
			return
		}
	}
}

func TestLostSegmentIsRebuiltFromTheLog(t *testing.T) {
	t.Parallel()
	r := newTieredRig(t)
	topic := r.createTopic("t", 0)
	r.upload(topic)
	lost := r.segments(topic)[0]
	if err := r.files.Delete(lost.Path); err != nil {
		t.Fatal(err)
	}

	r.missing = repair.FileUnreachable
	_, _, err := r.flusher.Repair(shortContext(t), topic, true)
	if err == nil || !strings.Contains(err.Error(), "does not answer") || r.segments(topic)[0].Path != lost.Path {
		t.Errorf("while another node may have the segment: %v", err)
	}

	r.missing = repair.FileLost
	if _, loss, err := r.flusher.Repair(shortContext(t), topic, false); err != nil || loss != "" {
		t.Fatalf("the repair has lost %q: %v", loss, err)
	}
	r.checkSegments(topic)
	if rebuilt := r.segments(topic)[0]; !slices.Equal(rebuilt.Checksum, lost.Checksum) || rebuilt.Created != lost.Created {
		t.Errorf("rebuilt %+v, want the contents and the age of %+v", rebuilt, lost)
	}
}

func TestSegmentsExpireAfterThePause(t *testing.T) {
	t.Parallel()
	r := newTieredRig(t)
	r.paused.Store(true)
	topic := r.createTopic("t", limit.Duration(time.Hour))
	r.upload(topic)
	r.clock.Move(2 * time.Hour)
	r.upload(r.createTopic("u", 0)) // a round has passed
	r.checkSegments(topic)

	r.paused.Store(false)
	r.maintainUntil("the segments have expired", func() bool { return len(r.segments(topic)) == 0 })
	if deleted, err := r.m.Deleted(topic.BatchPartition(0)); deleted != tieredBatches {
		t.Errorf("consumers begin at offset %d (%v), want %d", deleted, err, tieredBatches)
	}
	r.restart()
	r.checkNoOrphans()
}
