package filestore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// transfers is the number of concurrent requests of one operation.
const transfers = 8

// CachePath returns the path of a pinned file relative to the data directory.
func (*Store) CachePath(path string) string { return CacheFolder + "/" + path }

// CachedBytes returns the size of the cache.
func (s *Store) CachedBytes() int64 { return s.cache.size() }

// Distrust has the cached copy of a file verified, and replaced if necessary, before its next use.
func (s *Store) Distrust(path string) { s.cache.distrust(path) }

// Pin keeps verified copies of distinct remote files in the cache until release is called. held is
// the size of the other files that the same query has pinned. If they do not fit, Pin fails at once
// with an error that wraps objstore.ErrCacheFull.
func (s *Store) Pin(ctx context.Context, files []manifest.File, held int64) (release func(), err error) {
	if err := s.reserved.reserve(files, held); err != nil {
		return nil, err
	}
	unpin, err := s.pin(ctx, files)
	if err != nil {
		s.reserved.release(files)
		return nil, err
	}
	return sync.OnceFunc(func() {
		unpin()
		s.reserved.release(files)
	}), nil
}

// pin is Pin without the size limit.
func (s *Store) pin(ctx context.Context, files []manifest.File) (release func(), err error) {
	entries, missing := make([]*entry, len(files)), int64(0)
	for i := range files { // all at once, so that no download evicts another of these files
		if entries[i] = s.cache.pin(files[i].Path, files[i].Bytes); s.cache.has(files[i].Path) {
			s.metrics.reads.WithLabelValues("hit").Inc()
		} else {
			s.metrics.reads.WithLabelValues("miss").Inc()
			missing += files[i].Bytes
		}
	}
	release = sync.OnceFunc(func() { s.cache.unpin(entries...) })
	if err = s.makeRoom(missing); err == nil {
		err = inParallel(ctx, len(files), func(ctx context.Context, i int) error {
			return s.cache.fill(ctx, entries[i], files[i].Checksum != nil, func() error { return s.load(ctx, &files[i]) })
		})
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// inParallel calls do for 0 to n-1, and stops at the first error.
func inParallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(transfers)
	for i := 0; i < n && running.Err() == nil; i++ {
		group.Go(func() error { return do(running, i) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// makeRoom prepares downloads. It rejects those that could fill the disk and thereby stop writes.
func (s *Store) makeRoom(size int64) error {
	if size == 0 {
		return nil
	}
	if s.cache.shrink(); s.o.Free == nil {
		return nil
	}
	if free := s.o.Free(); free >= 0 && size > free/2 {
		return problem.New(problem.DiskFull, "the data files that the query must download exceed half of this node's free disk space").
			WithHint("add a condition that excludes files, or use an engine that reads the Iceberg catalog").Because(objstore.ErrCacheFull)
	}
	return nil
}

// load downloads a file unless the cache has an intact copy.
func (s *Store) load(ctx context.Context, f *manifest.File) error {
	if s.isIntact(f) {
		return nil
	}
	r, err := s.remoteOf(f.Path)
	if err != nil {
		return err
	}
	o, err := objstore.Guarded(s.o.Cache, s.o.Room).Create(f.Path)
	if err != nil {
		return err
	}
	if err := r.download(ctx, f, o); err != nil {
		return errors.Join(r.explain(f.Path, err), o.Abort())
	}
	return o.Commit()
}

func (s *Store) isIntact(f *manifest.File) bool {
	intact, _ := hasIntact(s.o.Cache, f)
	return intact
}

// download copies a file to w, and compares it with its checksum if that is known.
func (r *remote) download(ctx context.Context, f *manifest.File, w io.Writer) error {
	sum := sha256.New()
	err := r.Get(ctx, keyOf(f.Path), io.MultiWriter(w, sum))
	if err == nil && f.Checksum != nil && !bytes.Equal(sum.Sum(nil), f.Checksum) {
		return ErrChecksum
	}
	return err
}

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
			WithHint("add a condition that excludes files, raise the setting, or use an engine that reads the Iceberg catalog").Because(objstore.ErrCacheFull)
	}
	if total > r.limit {
		return problem.New(problem.Overloaded, "the remote data files of the running queries exceed s3.cache_bytes (%s)", size.Bytes(r.limit)).
			WithHint("retry later, or raise the setting").Because(objstore.ErrCacheFull)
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
