package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// tidyPause is how long tidy waits after an error.
const tidyPause = 5 * time.Second

// open prepares the files of a node that has peers. A node that does not vote waits here for those
// that it lacks. A voter must serve the others meanwhile, and is only not ready.
func (f *Files) open(ctx context.Context) error {
	if err := f.sweep(); err != nil {
		return err
	}
	if !f.cluster.o.Identity.Voter {
		f.cluster.o.Contacts.files.Store(f) // new nodes that wait for a lost file ask each other
		return f.await(ctx)
	}
	missing, err := f.missing()
	if len(missing) > 0 {
		f.reportFetching(missing)
	}
	return err
}

// sweep removes what fetches of an earlier run have left half done. Nothing is fetched beside it.
func (f *Files) sweep() error {
	paths, err := f.store.List(manifest.DataFolder)
	for _, path := range paths {
		if strings.HasSuffix(path, ".tmp") && manifest.IsDataFile(path) {
			err = errors.Join(err, f.store.Delete(path))
		}
	}
	return err
}

// tidy fetches what manifests name and this node lacks, and removes what none will name any more,
// whenever they change. After the first attempt the node is ready even if it failed: a file that no
// running node has must not take all of them out of service.
func (f *Files) tidy(ctx context.Context) {
	for first := true; ; first = false {
		changed, ends := f.cluster.o.Log.Placement().Changed(), f.commits()
		err := f.tidyOnce(ctx, first)
		f.cluster.o.NotReady.Clear(filesReason)
		if err != nil && ctx.Err() == nil {
			f.cluster.o.Logger.Warn("data files of other nodes are not here yet, trying again", "error", err)
			if !clock.Sleep(ctx, tidyPause) {
				return
			}
			continue
		}
		if f.awaitCommit(ctx, ends, changed) != nil {
			return
		}
	}
}

// commits returns where the log of system.flushed ends, in which every commit of a flush writes:
// for each of its partitions, one in each Raft group that this node serves.
func (f *Files) commits() map[log.Partition]log.Offset {
	ends := map[log.Partition]log.Offset{}
	for g := range f.cluster.o.Log.Placement().Served().All() {
		p := log.Partition{Table: catalog.SystemFlushed, ID: log.PartitionID(g - 1)}
		ends[p] = f.cluster.o.Log.End(p)
	}
	return ends
}

// awaitCommit returns when one of ends has moved, or changed is closed.
func (f *Files) awaitCommit(ctx context.Context, ends map[log.Partition]log.Offset, changed <-chan struct{}) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	var waits sync.WaitGroup
	defer waits.Wait()
	defer cancel()
	first := make(chan error, len(ends))
	for p, end := range ends {
		waits.Go(func() { first <- f.cluster.o.Log.WaitEnd(ctx, p, end) })
	}
	select {
	case err = <-first:
	case <-changed:
	}
	if _, elsewhere := log.GroupsElsewhere(err); elsewhere {
		return nil
	}
	return err
}

func (f *Files) tidyOnce(ctx context.Context, first bool) error {
	named, stale, err := f.compare()
	if err != nil {
		return err
	}
	pinned, err := f.pinned()
	if err != nil {
		return err
	}
	var due []string
	for _, path := range stale {
		// A file needs no grace period at the start, or if its table is gone.
		_, isPinned := pinned[path]
		if id, _ := manifest.ParsePath(path); isPinned || !first && f.cluster.table(id) != nil {
			f.unused.add(path, f.cluster.o.Clock.Now())
		} else {
			due = append(due, path)
		}
	}
	foreign, err := f.foreign()
	if err != nil {
		return err
	}
	if err := f.remove(ctx, append(due, foreign...)); err != nil {
		return err
	}
	lost, err := f.fetchAll(ctx, slices.DeleteFunc(filesOf(named), f.has), func([]file) {})
	if err == nil && len(lost) > 0 {
		f.reportLost(lost...)
		err = fmt.Errorf("no other node has %s", describeFiles(f.cluster.o.State, lost))
	}
	return err
}

// foreign returns the local files of the placed groups of which this node has no replica.
func (f *Files) foreign() ([]string, error) {
	c, p := f.cluster.o.State.Catalog(), f.cluster.o.Log.Placement()
	if c.Placed()&^p.Held() == 0 {
		return nil, nil
	}
	paths, err := f.store.List(manifest.DataFolder)
	absent := c.Placed() &^ p.Held() // again: it may have got a replica, and fetched some of paths
	return slices.DeleteFunc(paths, func(path string) bool { return !manifest.IsDataFile(path) || !absent.Has(groupOfFile(c, path)) }), err
}

// remove deletes data files that the state no longer names, once that state is durable.
func (f *Files) remove(ctx context.Context, paths []string) error {
	if len(paths) == 0 {
		return nil
	}
	if err := f.cluster.o.Log.PrepareRemoval(ctx); err != nil {
		return err
	}
	for _, path := range paths {
		if err := f.store.Delete(path); err != nil {
			return err
		}
	}
	return nil
}

// compare returns the files that manifests name, except for those of dropped tables. stale are the
// local files that no manifest names or will need, because their table was dropped or a flush of the
// same number was committed.
func (f *Files) compare() (named []manifest.File, stale []string, err error) {
	v, err := f.cluster.o.State.View()
	if err != nil {
		return nil, nil, fmt.Errorf("open view: %w", err)
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	paths, err := f.store.List(manifest.DataFolder)
	if err != nil {
		return nil, nil, err
	}
	tables, err := manifest.ServedTables(v)
	if err != nil {
		return nil, nil, err
	}
	known := map[string]bool{}
	last := map[log.TableID]int64{}
	for _, id := range tables {
		files, err := manifest.Objects(v, id)
		if err != nil {
			return nil, nil, err
		}
		if last[id], err = manifest.Version(v, id); err != nil {
			return nil, nil, err
		}
		for _, one := range files {
			known[one.Path] = true
		}
		if !v.Catalog().WasDropped(id) {
			named = append(named, localFiles(v.Catalog(), files)...)
		}
	}
	for _, path := range paths {
		id, flush := manifest.ParsePath(path)
		gone := v.Catalog().WasDropped(id) && last[id] == 0
		if !known[path] && v.Serves(id) && manifest.IsDataFile(path) && !strings.HasSuffix(path, ".tmp") && (gone || flush <= last[id]) {
			stale = append(stale, path)
		}
	}
	return named, stale, nil
}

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
	if !v.Serves(id) {
		return nil
	}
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
	return manifest.ServedPinned(v)
}
