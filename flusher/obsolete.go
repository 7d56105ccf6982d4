package flusher

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/manifest"
)

// obsoleteFiles are data files that no manifest names any more. A query that began before may still
// read them. The next start removes those that are left when the process ends.
type obsoleteFiles struct {
	mu    sync.Mutex
	files []obsoleteFile // oldest first
}

type obsoleteFile struct {
	path  string
	since time.Time
}

// markObsolete has files removed after FileGrace.
func (f *Flusher) markObsolete(files []manifest.File) {
	since := f.options.Clock.Now()
	f.obsolete.mu.Lock()
	for i := range files {
		f.obsolete.files = append(f.obsolete.files, obsoleteFile{path: files[i].Path, since: since})
	}
	f.obsolete.mu.Unlock()
	if f.options.FileGrace < 0 {
		if err := f.removeObsolete(); err != nil {
			f.options.Logger.Warn("data files without use not removed", "error", err)
		}
	}
}

// removeObsolete removes the obsolete files that no query and no snapshot needs.
func (f *Flusher) removeObsolete() error {
	f.obsolete.mu.Lock()
	defer f.obsolete.mu.Unlock()
	now, grace := f.options.Clock.Now(), f.options.FileGrace
	if f.full() {
		grace = min(grace, manifest.FullDiskGrace)
	}
	if len(f.obsolete.files) == 0 || !clock.Elapsed(f.obsolete.files[0].since, now, grace) {
		return nil
	}
	pinned, err := f.pinned()
	f.obsolete.files = slices.DeleteFunc(f.obsolete.files, func(o obsoleteFile) bool {
		if _, ok := pinned[o.path]; ok || err != nil || !clock.Elapsed(o.since, now, grace) {
			return false
		}
		err = f.options.Store.Delete(o.path)
		return err == nil
	})
	if err != nil {
		return fmt.Errorf("remove obsolete data file: %w", err)
	}
	return nil
}

func (f *Flusher) pinned() (paths map[string]struct{}, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	return manifest.Pinned(v)
}

// deferPinned marks the files that snapshots need as obsolete, and returns the others.
func (f *Flusher) deferPinned(paths []string) (others []string, err error) {
	pinned, err := f.pinned()
	for _, path := range paths {
		if _, ok := pinned[path]; ok {
			f.markObsolete([]manifest.File{{Path: path}})
		} else {
			others = append(others, path)
		}
	}
	return others, err
}
