package cluster

import (
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

func TestUnusedFilesGoAfterTheirGrace(t *testing.T) {
	t.Parallel()
	var u unusedFiles
	var removed []string
	start := time.Now()
	u.add("a", start)
	u.add("pinned", start)
	u.add("a", start.Add(time.Minute))
	u.add("b", start.Add(time.Minute))
	for minutes, want := range [][]string{nil, nil, {"a"}, {"a", "b"}, {"a", "b"}} {
		now := start.Add(time.Duration(minutes)*time.Minute + time.Second)
		err := u.removeOlder(now, 2*time.Minute, map[string]struct{}{"pinned": {}}, func(path string) error {
			removed = append(removed, path)
			return nil
		})
		if err != nil || !slices.Equal(removed, want) {
			t.Errorf("after %d minutes: removed %v, want %v (%v)", minutes, removed, want, err)
		}
	}
}

func TestLateFilesAreUnused(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m, err := materializer.New(materializer.Options{Backend: func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: "state", FS: vfs.NewMem(), BeforeDurable: before})
	}})
	must(err)
	l, err := log.Open(t.Context(), log.Options{Dir: t.TempDir(), Fold: m, Logger: slog.New(slog.DiscardHandler)})
	must(err)
	defer l.Close()
	v, err := m.View()
	must(err)
	defer v.Close()

	const (
		committed = "data/a.t-2000/00000001-aaaaaaaa-0000-0000-0000-000000000000/0.parquet"
		late      = "data/a.t-2000/00000001-bbbbbbbb-0000-0000-0000-000000000000/0.parquet"
		next      = "data/a.t-2000/00000002-cccccccc-0000-0000-0000-000000000000/0.parquet"
		newTable  = "data/a.u-2001/00000001-dddddddd-0000-0000-0000-000000000000/0.parquet"
	)
	commit := manifest.Commit{Table: &catalog.Table{ID: 2000, Partitions: 1}, Flush: 1, Files: []manifest.File{{Path: committed}}}
	batches, err := commit.Batches(v, manifest.DefaultBatchBytes)
	must(err)
	_, err = materializer.NewWriter(l).Write(t.Context(), batches[0])
	must(err)
	f := newFiles(&Cluster{o: Options{State: m, Clock: clock.System{}}}, objstore.NewDir(vfs.Default, t.TempDir()))
	for _, path := range []string{newTable, next, committed, late} {
		o, err := f.store.Create(path)
		must(err)
		must(o.Commit())
		_, err = f.take(t.Context(), spreading{Files: []file{{Path: path}}})
		must(err)
	}
	if got := slices.Collect(maps.Keys(f.unused.since)); !slices.Equal(got, []string{late}) {
		t.Errorf("the unused files are %q", got)
	}
	// The catalog has yet to receive the definition of the new table.
	if _, stale, err := f.compare(); err != nil || !slices.Equal(stale, []string{late}) {
		t.Errorf("the stale files are %q (%v)", stale, err)
	}
}
