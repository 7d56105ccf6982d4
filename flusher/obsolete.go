package flusher

import (
	"fmt"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/clock"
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

// removeObsolete removes the obsolete files that no query can be reading any more.
func (f *Flusher) removeObsolete() error {
	f.obsolete.mu.Lock()
	defer f.obsolete.mu.Unlock()
	now, grace := f.options.Clock.Now(), f.options.FileGrace
	if f.full() {
		grace = min(grace, manifest.FullDiskGrace)
	}
	for len(f.obsolete.files) > 0 && clock.Elapsed(f.obsolete.files[0].since, now, grace) {
		if err := f.options.Store.Delete(f.obsolete.files[0].path); err != nil {
			return fmt.Errorf("remove data file without use: %w", err)
		}
		f.obsolete.files = f.obsolete.files[1:]
	}
	return nil
}
