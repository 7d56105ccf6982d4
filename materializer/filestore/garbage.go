package filestore

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

// references describes which data files are needed as of one view.
type references struct {
	catalog  *catalog.Catalog
	needed   map[string]struct{}
	versions map[log.TableID]int64
}

func readReferences(v *materializer.View) (r *references, err error) {
	r = &references{catalog: v.Catalog()}
	if r.needed, err = manifest.AllPaths(v); err != nil {
		return nil, err
	}
	pinned, err := manifest.Pinned(v)
	if err != nil {
		return nil, err
	}
	maps.Copy(r.needed, pinned)
	r.versions, err = manifest.Versions(v)
	return r, err
}

func (r *references) needs(path string) bool {
	_, ok := r.needed[path]
	return ok
}

// isSettled reports whether no future commit can list a file, because its table is gone or a commit
// has taken its number. If this is true in any view, however old, it remains true.
func (r *references) isSettled(path string) bool {
	table, number := manifest.ParsePath(path)
	return path != "" && (number <= r.versions[table] || r.catalog.WasDropped(table))
}

// isGarbage reports whether an entry belongs to a data file, and will never be needed. An incomplete
// upload may be an earlier attempt to write a file that is needed.
func (r *references) isGarbage(e bucket.Entry) bool {
	path := pathOf(e.Key)
	return r.isSettled(path) && (e.Upload != "" || !r.needs(path))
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
