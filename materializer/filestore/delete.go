package filestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/groupcall"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

// Deletion is what a Store needs to delete files from storages. All but Placement and Interval are required.
type Deletion struct {
	Clock clock.Clock
	Leads func() bool // the first Raft group
	// Placement lets the leaders of placed groups collect their garbage.
	Placement *log.Placement
	// LeadsAny reports whether this node leads any Raft group, and so deletes the files that its own jobs
	// release. It may be nil.
	LeadsAny func() bool
	// HeldElsewhere reports whether another node is making a backup.
	HeldElsewhere func(context.Context) bool
	// Prepare makes the current state durable.
	Prepare func(context.Context) error
	Write   func(context.Context, *mutation.Batch) (materializer.WriteReceipt, error)

	Interval time.Duration // between checks for work, default 1 s
}

const (
	listEvery = 5 * time.Minute
	// retryIntervals is the number of intervals for which maintenance pauses after an error.
	retryIntervals = 10
)

var errHeld = errors.New("a backup is in progress")

// maintain cleans the cache, and each storage in a goroutine of its own, until ctx ends.
func (s *Store) maintain(ctx context.Context) {
	d := s.o.Deletion
	interval := cmp.Or(d.Interval, time.Second)
	for cleaned := d.Clock.Now(); clock.Sleep(ctx, interval); {
		c := s.o.State.Catalog()
		s.closeRemotes(func(id string) bool { return c.StorageByID(id) == nil })
		for _, def := range c.Storages() {
			if r, err := s.remote(def); err == nil && r.garbage.busy.CompareAndSwap(false, true) {
				s.owned.Go(func() { s.maintainOne(ctx, r, interval) })
			}
		}
		if s.cache.size() == 0 {
			continue
		}
		if s.cache.shrink(); clock.Elapsed(cleaned, d.Clock.Now(), time.Minute) {
			cleaned = d.Clock.Now()
			_ = s.cleanCache(func(string) bool { return true }) // the next round retries
		}
	}
}

func (s *Store) maintainOne(ctx context.Context, r *remote, interval time.Duration) {
	defer r.garbage.busy.Store(false)
	var err error
	switch d := s.o.Deletion; {
	case d.Leads(), d.Placement != nil && d.Placement.Led() != 0:
		err = s.collect(ctx, r)
	case d.LeadsAny != nil && d.LeadsAny():
		r.garbage.listed = time.Time{}
		err = s.delete(ctx, r, r.garbage.dueAt(time.Time{})) // those that were released
	default:
		r.garbage.reset()
	}
	if err == nil && r.Failure() != nil && r.def.Dropped == 0 { // so that an idle node notices a recovery
		clock.Sleep(ctx, retryIntervals*interval)
		err = r.probe(ctx)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, errHeld) {
		s.o.Logger.Warn("maintenance of a storage failed, trying again", "storage", r.def.Name, "error", err)
		clock.Sleep(ctx, retryIntervals*interval)
	}
}

// collect looks for garbage if that is due, and deletes what has passed its grace period.
func (s *Store) collect(ctx context.Context, r *remote) error {
	now := s.o.Deletion.Clock.Now()
	var listing error
	if clock.Elapsed(r.garbage.listed, now, listEvery) {
		var empty bool
		if empty, listing = s.findGarbage(ctx, r); listing == nil {
			r.garbage.listed = now
		}
		if age := now.Sub(time.UnixMicro(r.def.Dropped)); r.def.Dropped != 0 && empty && age >= manifest.Grace && s.o.Deletion.Leads() {
			listing = s.forget(ctx, r.def)
		}
	}
	return errors.Join(listing, s.delete(ctx, r, r.garbage.dueAt(now)))
}

// findGarbage schedules the deletion of garbage, and reports whether the cluster's folder is empty.
func (s *Store) findGarbage(ctx context.Context, r *remote) (empty bool, err error) {
	entries, err := s.listPlace(ctx, r)
	if err != nil {
		return false, err
	}
	refs, err := manifest.InView(s.o.State, readReferences)
	if err != nil {
		return false, err
	}
	due := s.o.Deletion.Clock.Now().Add(manifest.Grace)
	for _, e := range entries {
		if refs.isGarbage(e) || strings.HasPrefix(e.Key, r.checkFolder()+"/") {
			r.garbage.add(e, due)
		}
	}
	return len(entries) == 0, nil
}

// delete removes entries from a storage, except for files that are still needed.
func (s *Store) delete(ctx context.Context, r *remote, entries []bucket.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	// A backup that begins after this check has a view in which the entries are garbage.
	if s.Held() || s.o.Deletion.HeldElsewhere(ctx) {
		s.metrics.requests.WithLabelValues(r.def.Name, "delete", "deferred").Inc()
		return errHeld
	}
	refs, err := manifest.InView(s.o.State, readReferences)
	if err == nil {
		err = s.o.Deletion.Prepare(ctx)
	}
	if err != nil {
		return err
	}
	return inParallel(ctx, len(entries), func(ctx context.Context, i int) (err error) {
		e := entries[i]
		if refs.mayDelete(e) {
			err = r.Delete(ctx, e)
		}
		if err == nil {
			r.garbage.remove(e)
		}
		return err
	})
}

// callNeeded asks whether a group needs a file in the storage with an ID.
const callNeeded groupcall.Name[string, bool] = "is a storage needed"

func (s *Store) serveNeeded(_ context.Context, g log.GroupID, storage string) (bool, error) {
	refs, err := manifest.InView(s.o.State, readReferences)
	return err != nil || !refs.catalog.Served().Has(g) || refs.isIn(storage), err
}

// forget removes the definition of a dropped storage, unless one of its files is needed.
func (s *Store) forget(ctx context.Context, def *catalog.Storage) error {
	refs, err := manifest.InView(s.o.State, readReferences)
	if err != nil {
		return err
	}
	if refs.isIn(def.ID) {
		return nil
	}
	for g := range (^refs.catalog.Served()).All() {
		if needed, err := callNeeded.Call(ctx, s.o.Deletion.Placement, g, def.ID); needed || err != nil {
			return err
		}
	}
	ms, err := ddl.Edit(refs.catalog).ForgetStorage(def).Result()
	if err == nil {
		_, err = s.o.Deletion.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: ms})
	}
	return err
}

// cleanCache evicts the selected files that will never be needed. It fails if one is in use.
func (s *Store) cleanCache(selected func(path string) bool) error {
	refs, err := manifest.InView(s.o.State, readReferences)
	if err != nil {
		return err
	}
	for _, path := range s.cache.paths() {
		unused := refs.isSettled(path) && !refs.needs(path) || s.hasLeft(refs.catalog, path)
		if unused && selected(path) && !s.cache.remove(path) {
			err = fmt.Errorf("the cached copy of %s is in use", path)
		}
	}
	return err
}

// hasLeft reports whether a file belongs to a placed group of which this node has no replica.
func (s *Store) hasLeft(c *catalog.Catalog, path string) bool {
	table, _ := manifest.ParsePath(path)
	d := s.o.Deletion
	return !c.Serves(table) && d != nil && d.Placement != nil && !d.Placement.Held().Has(c.GroupOf(log.Partition{Table: table}))
}

// Erase removes the remote files of tables that will never be needed, from all storages and from
// this node's cache, without a grace period. Any node may call it. It fails if a file may remain.
// In the storages, it leaves the files of a placed group to the nodes that serve it.
func (s *Store) Erase(ctx context.Context, selected func(log.TableID) bool) error {
	ofTable := func(path string) bool {
		id, _ := manifest.ParsePath(path)
		return selected(id)
	}
	refs, err := manifest.InView(s.o.State, readReferences)
	if err != nil {
		return err
	}
	for _, def := range refs.catalog.Storages() {
		err := s.eraseIn(ctx, def, func(e bucket.Entry) bool { return !selected(tableOf(e.Key)) || !refs.isGarbage(e) })
		if err != nil && def.Dropped != 0 {
			return fmt.Errorf("dropped storage %s (DROP STORAGE ... FORCE abandons its objects): %w", def.Name, err)
		}
		if err != nil {
			return fmt.Errorf("storage %s: %w", def.Name, err)
		}
	}
	s.ranges.remove(ofTable)
	return s.cleanCache(ofTable)
}

func (s *Store) eraseIn(ctx context.Context, def *catalog.Storage, keep func(bucket.Entry) bool) error {
	r, err := s.remote(def)
	if err != nil {
		return err
	}
	entries, err := r.List(ctx, string(r.place))
	if err != nil {
		return err
	}
	return s.delete(ctx, r, slices.DeleteFunc(entries, keep))
}

// references describes which data files are needed as of one view. All files of the Raft groups that the
// view does not serve count as needed.
type references struct {
	catalog   *catalog.Catalog
	needed    map[string]struct{}
	versions  map[log.TableID]int64
	snapshots map[snapshotOf]bool // see icebergSnapshots
}

func readReferences(v *materializer.View) (r *references, err error) {
	r = &references{catalog: v.Catalog()}
	if r.needed, err = manifest.ServedPaths(v); err != nil {
		return nil, err
	}
	pinned, err := manifest.ServedPinned(v)
	if err != nil {
		return nil, err
	}
	maps.Copy(r.needed, pinned)
	if r.versions, err = manifest.ServedVersions(v); err == nil {
		r.snapshots, err = icebergSnapshots(v, r.versions)
	}
	return r, err
}

func (r *references) needs(path string) bool {
	_, ok := r.needed[path]
	table, _ := manifest.ParsePath(path)
	return ok || !r.catalog.Serves(table)
}

// isIn reports whether a storage has a needed file of a served group.
func (r *references) isIn(storage string) bool {
	for path := range r.needed {
		if in := manifest.StorageOf(r.catalog, path); in != nil && in.ID == storage {
			return true
		}
	}
	return false
}

// isSettled reports whether no future commit can list a file, because its table is gone or a commit
// has taken its number. If this is true in any view, however old, it remains true.
func (r *references) isSettled(path string) bool {
	table, number := manifest.ParsePath(path)
	return path != "" && r.catalog.Serves(table) && (number <= r.versions[table] || r.catalog.WasDropped(table))
}

// mayDelete checks an entry again that was found to be garbage.
func (r *references) mayDelete(e bucket.Entry) bool {
	if table, _ := manifest.ParseIcebergKey(e.Key); table != 0 {
		return r.isEndedMetadata(e.Key)
	}
	return e.Upload != "" || !r.needs(pathOf(e.Key))
}

// tableOf returns the table to which an object belongs, or 0.
func tableOf(key string) log.TableID {
	ofMetadata, _ := manifest.ParseIcebergKey(key)
	ofData, _ := manifest.ParsePath(pathOf(key))
	return max(ofMetadata, ofData)
}

// isGarbage reports whether an entry belongs to a data file or to Iceberg metadata, and is not needed any
// more. An incomplete upload may be an earlier attempt to write a file that is needed.
func (r *references) isGarbage(e bucket.Entry) bool {
	path := pathOf(e.Key)
	return r.isSettled(path) && (e.Upload != "" || !r.needs(path)) || r.isEndedMetadata(e.Key)
}

// garbage holds the objects of a storage that await deletion. It is lost with the leadership. The
// next leader finds the objects by listing, and grants them a new grace period.
type garbage struct {
	busy   atomic.Bool // a goroutine is maintaining the storage; it owns listed
	listed time.Time

	mu  sync.Mutex
	due map[bucket.Entry]time.Time
}

// add schedules a deletion, unless it is scheduled earlier.
func (g *garbage) add(e bucket.Entry, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.due == nil {
		g.due = map[bucket.Entry]time.Time{}
	}
	if old, ok := g.due[e]; !ok || at.Before(old) {
		g.due[e] = at
	}
}

// release schedules the immediate deletion of a file that no commit will list.
func (g *garbage) release(path string) { g.add(bucket.Entry{Key: keyOf(path)}, time.Time{}) }

func (g *garbage) dueAt(now time.Time) (entries []bucket.Entry) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for e, at := range g.due {
		if !at.After(now) {
			entries = append(entries, e)
		}
	}
	return entries
}

func (g *garbage) remove(e bucket.Entry) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.due, e)
}

func (g *garbage) reset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.due, g.listed = nil, time.Time{}
}
