package flusher

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// These tests check that a lasting fault of one file or table does not stop the work on others.

// stuckStore cannot delete one file.
type stuckStore struct {
	objstore.Store
	stuck atomic.Pointer[string]
}

func (s *stuckStore) Delete(path string) error {
	if stuck := s.stuck.Load(); stuck != nil && *stuck == path {
		return errInjected
	}
	return s.Store.Delete(path)
}

func (s *stuckStore) install(o *Options) { s.Store, o.Store = o.Store, s }

func (r *rig) hasFile(path string) bool {
	r.t.Helper()
	paths, err := r.store().List(manifest.DataFolder)
	if err != nil {
		r.t.Fatal(err)
	}
	return slices.Contains(paths, path)
}

func (r *rig) createNamed(name string) *catalog.Table {
	def := people(1)
	def.Name = name
	return r.createTable(def)
}

func TestUndeletableFileDoesNotStopRetention(t *testing.T) {
	t.Parallel()
	var store stuckStore
	r := newRetentionRig(t, func(o *Options) {
		store.install(o)
		o.Retention.Age, o.FileGrace = limit.Duration(time.Hour), time.Minute
	})
	table := r.createTable(people(1))
	r.scribble(rand.New(rand.NewPCG(1, 2)), table, 10)
	r.flush(r.f, table)
	stuck, other := fileOfFlush(8, table), fileOfFlush(9, table)
	r.createFiles(stuck, other)
	store.stuck.Store(&stuck)
	r.f.garbage.MarkObsolete([]manifest.File{{Path: stuck}, {Path: other}})

	r.clock.Move(2 * time.Hour)
	if err := r.r.Run(t.Context()); err == nil {
		t.Error("the failed deletion is not reported")
	}
	if r.starts(table)[0] == 0 || r.hasFile(other) {
		t.Errorf("the log starts at %d, and the other file remains: %t", r.starts(table)[0], r.hasFile(other))
	}
	r.look() // the failure is not reported again in each round

	store.stuck.Store(nil)
	r.clock.Move(time.Minute)
	if r.look(); r.hasFile(stuck) {
		t.Error("the deletion was not retried")
	}
}

func TestUndeletableOrphanDoesNotStopFlushes(t *testing.T) {
	t.Parallel()
	var store stuckStore
	now := newManualClock()
	r := newRig(t, vfs.NewMem(), func(o *Options) {
		store.install(o)
		o.Clock = now
	})
	table := r.createTable(people(1))
	stuck, other := fileOfFlush(8, table), fileOfFlush(9, table)
	r.createFiles(stuck, other)
	store.stuck.Store(&stuck)
	r.mustWrite(person(r, table, "ada", 1))
	r.withFlusher(func(f *Flusher) {
		r.flush(f, table)
		if r.hasFile(other) {
			t.Error("the other orphan remains")
		}
		store.stuck.Store(nil)
		now.Move(manifest.Grace)
		newScheduler(f).tick(t.Context())
		if r.hasFile(stuck) {
			t.Error("the deletion was not retried")
		}
	})
}

// The manifest of a dropped table is gone before its files are deleted.
func TestFileOfADroppedTableIsDeletedAfterAFailure(t *testing.T) {
	t.Parallel()
	var store stuckStore
	r := newRetentionRig(t, store.install)
	<-r.f.recovered
	table := r.createTable(people(1))
	stuck, other := fileOfFlush(1, table), fileOfFlush(2, table)
	r.createFiles(stuck, other)
	r.commitFlush(1, table)
	r.commitFlush(2, table)
	store.stuck.Store(&stuck)
	r.drop(table)
	s := newScheduler(r.f)
	s.tick(t.Context())
	if !r.hasFile(stuck) || r.hasFile(other) {
		t.Fatalf("the undeletable file remains: %t, the other: %t", r.hasFile(stuck), r.hasFile(other))
	}
	store.stuck.Store(nil)
	r.clock.Move(manifest.Grace)
	s.tick(t.Context())
	if r.hasFile(stuck) {
		t.Error("the deletion was not retried")
	}
}

// lossyLog has lost the segments of the first user table.
type lossyLog struct{ host.Log }

func (l lossyLog) Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error) {
	if p.Table == catalog.FirstUserTable {
		return nil, errInjected
	}
	return l.Log.Read(p, from, maxBytes)
}

func TestUnreadableTableDoesNotStopOtherFlushes(t *testing.T) {
	t.Parallel()
	r := newRetentionRig(t, func(o *Options) { o.Log, o.Bytes, o.Interval = lossyLog{o.Log}, 1<<30, limit.Duration(time.Minute) })
	<-r.f.recovered
	lost, before, after := r.createNamed("m"), r.createNamed("a"), r.createNamed("z")
	for _, table := range []*catalog.Table{lost, before, after} {
		r.mustWrite(person(r.rig, table, "ada", 1))
	}
	s := newScheduler(r.f)
	if _, err := host.Read(r.f.node, s.due); err == nil {
		t.Error("the unreadable table is not reported")
	}
	r.clock.Move(time.Minute)
	s.tick(t.Context())
	eventually(t, "the other tables are flushed", func() bool { return r.manifest(before).Flush == 1 && r.manifest(after).Flush == 1 })
}
