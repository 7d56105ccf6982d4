package flusher

import (
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// placeOf returns where new files of t belong.
func (f *Flusher) placeOf(c *catalog.Catalog, t *catalog.Table) manifest.Place {
	if t.Options.Storage == "" {
		return ""
	}
	s, err := c.Storage(t.Options.Storage)
	if err != nil { // the catalog rejects such a table
		return ""
	}
	return manifest.PlaceIn(s, f.options.Cluster)
}

// checkStorage rejects files whose storage was dropped while they were written.
func checkStorage(c *catalog.Catalog, files []manifest.File) error {
	if len(files) == 0 || manifest.PlaceOf(files[0].Path) == "" {
		return nil
	}
	if s := manifest.StorageOf(c, files[0].Path); s == nil || s.Dropped != 0 {
		return problem.New(problem.VersionConflict, "the storage was dropped")
	}
	return nil
}

// slots limits the running jobs of one kind. Each storage has its own, so that a slow store delays
// only its own tables.
type slots struct {
	size      int
	byStorage sync.Map // from the name to a chan struct{}
}

// slotsOf returns the slots of the job. A compaction may read from another storage than it writes
// to, so moves have separate slots.
func (r *runner) slotsOf(s *slots) chan struct{} {
	// The job itself reports an error.
	name, _ := viewTable(r.flusher, r.job.table, func(v *materializer.View, t *catalog.Table) (string, error) {
		if r.job.kind == kindFlush {
			return t.Options.Storage, nil
		}
		files, err := manifest.Files(v, t.ID)
		for i := range files {
			if from := manifest.StorageOf(v.Catalog(), files[i].Path); from != nil && from.Name != t.Options.Storage {
				return from.Name + "\x00" + t.Options.Storage, nil
			}
		}
		return t.Options.Storage, err
	})
	c, _ := s.byStorage.LoadOrStore(name, make(chan struct{}, s.size))
	return c.(chan struct{})
}
