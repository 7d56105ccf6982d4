package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/manifest"
)

// unusedEvery is how often unused files are checked for the end of their grace period.
const unusedEvery = 5 * time.Second

// unusedFiles are data files that no manifest names any more, but that a running query may read.
type unusedFiles struct {
	mu    sync.Mutex
	since map[string]time.Time // by path
}

// add records a file. One that is recorded already keeps its time.
func (u *unusedFiles) add(path string, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.since == nil {
		u.since = map[string]time.Time{}
	}
	if _, ok := u.since[path]; !ok {
		u.since[path] = now
	}
}

// removeOlder deletes the files that have been unused for grace, unless they are pinned.
func (u *unusedFiles) removeOlder(now time.Time, grace time.Duration, pinned map[string]struct{}, remove func(string) error) (err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for path, since := range u.since {
		if _, ok := pinned[path]; ok || !clock.Elapsed(since, now, grace) {
			continue
		}
		if failed := remove(path); failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		delete(u.since, path)
	}
	return err
}

// noteLate marks the files of a flush as unused if another flush has been committed with their number,
// as happens to those of a former leader. tidy would find them only after the next commit.
func (f *Files) noteLate(files []file) error {
	if len(files) == 0 {
		return nil
	}
	v, err := f.cluster.o.State.View()
	if err != nil {
		return err
	}
	defer v.Close()
	id, number := manifest.ParsePath(files[0].Path)
	if last, err := manifest.Version(v, id); err != nil || number > last {
		return err
	}
	_, stale, err := f.compare()
	for _, path := range stale {
		if table, _ := manifest.ParsePath(path); table == id {
			f.unused.add(path, f.cluster.o.Clock.Now())
		}
	}
	return err
}

// removeUnused deletes unused files after their grace period, until ctx ends.
func (f *Files) removeUnused(ctx context.Context) {
	o := &f.cluster.o
	for clock.Sleep(ctx, unusedEvery) {
		grace := manifest.Grace
		if o.Log.DiskFull() {
			grace = manifest.FullDiskGrace
		}
		pinned, err := f.pinned()
		if err == nil {
			err = f.unused.removeOlder(o.Clock.Now(), grace, pinned, f.store.Delete)
		}
		if err != nil {
			o.Logger.Warn("unused data files were not removed", "error", err)
		}
	}
}

// pinned returns the files that Iceberg snapshots need.
func (f *Files) pinned() (map[string]struct{}, error) {
	v, err := f.cluster.o.State.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return manifest.Pinned(v)
}
