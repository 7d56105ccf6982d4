package query

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/query/admin"
)

// linkedRemote treats all data files as remote. They are readable only while they are pinned.
type linkedRemote struct {
	admin.Remote
	dir string

	mu   sync.Mutex
	pins map[string]int
}

func (*linkedRemote) IsRemote(string) bool { return true }

func (*linkedRemote) CachePath(path string) string { return strings.ReplaceAll(path, "/", "_") }

func (*linkedRemote) Distrust(string) {}

func (r *linkedRemote) Pin(_ context.Context, files []manifest.File, _ int64) (func(), error) {
	r.count(files, 1)
	return func() { r.count(files, -1) }, nil
}

func (r *linkedRemote) count(files []manifest.File, delta int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range files {
		link := filepath.Join(r.dir, r.CachePath(f.Path))
		if r.pins[link] += delta; r.pins[link] == 0 {
			os.Remove(link)
		} else {
			os.Link(filepath.Join(r.dir, f.Path), link)
		}
	}
}

func (r *linkedRemote) Peek(_ context.Context, f *manifest.File, read func(io.ReaderAt) error) error {
	file, err := os.Open(filepath.Join(r.dir, f.Path))
	if err != nil {
		return err
	}
	defer file.Close()
	return read(file)
}
