package filestore

import (
	"sync"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/manifest"
)

// reservations limits the total size of the files that running queries pin. A query never waits for
// space, because it may already hold files of another table.
type reservations struct {
	limit int64

	mu      sync.Mutex
	queries map[string]int // by path
	bytes   int64
}

// reserve admits the files of a query that has already reserved held bytes.
func (r *reservations) reserve(files []manifest.File, held int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	total := r.bytes
	for i := range files {
		if held += files[i].Bytes; r.queries[files[i].Path] == 0 {
			total += files[i].Bytes
		}
	}
	if held > r.limit {
		return problem.New(problem.TooExpensive, "the remote data files of the query exceed s3.cache_bytes (%s)", size.Bytes(r.limit)).
			WithHint("add a condition that excludes files, raise the setting, or use an engine that reads the Iceberg catalog")
	}
	if total > r.limit {
		return problem.New(problem.Overloaded, "the remote data files of the running queries exceed s3.cache_bytes (%s)", size.Bytes(r.limit)).
			WithHint("retry later, or raise the setting")
	}
	for i := range files {
		r.queries[files[i].Path]++
	}
	r.bytes = total
	return nil
}

func (r *reservations) release(files []manifest.File) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range files {
		f := &files[i]
		if r.queries[f.Path]--; r.queries[f.Path] == 0 {
			delete(r.queries, f.Path)
			r.bytes -= f.Bytes
		}
	}
}
