// Package filestore gives a node access to all data files, in its data directory or in a storage.
// It caches remote files on the local disk, and deletes those that nothing needs; see DESIGN.md.
package filestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// CacheFolder is the folder of the cache in the data directory.
const CacheFolder = "cache"

// State provides the storages and manifests.
type State interface {
	Catalog() *catalog.Catalog
	View() (*materializer.View, error)
}

// Options configures a Store.
type Options struct {
	State   State         // required
	Local   *objstore.Dir // required: the data directory
	Cache   *objstore.Dir // required: a directory that nothing else writes to
	Cluster string        // ID of the cluster, required for writing and deleting

	CacheBytes     int64
	RangeBytes     int64         // memory for the parts of files that are read by range, default 32 MiB
	EmptyCache     bool          // discard the files that an earlier process has cached
	Timeout        time.Duration // see bucket.Options
	MetadataLookup bool          // see bucket.Options

	// Room returns an error if the disk is full. By default it never is.
	Room func() error
	// Free returns the free space of the disk in bytes, negative if unknown. It may be nil.
	Free func() int64
	// Lost is told of files that seem to be missing or damaged. It must not block, and may be nil.
	Lost func(path string)

	Deletion   *Deletion             // nil: the Store deletes nothing from storages
	Logger     *slog.Logger          // default none
	Registerer prometheus.Registerer // gets the metrics kalam_storage_*; nil: none
}

// Store is an objstore.Store that routes by path. List and Hold are those of the data directory, but
// a hold also protects remote files. It is safe for concurrent use.
type Store struct {
	*objstore.Dir

	o        Options
	cache    *cache
	ranges   *rangeCache
	reserved reservations
	metrics  *metrics

	life  context.Context // ends with Close; kept because objstore.Store has no contexts
	stop  context.CancelFunc
	owned sync.WaitGroup

	mu      sync.Mutex
	remotes map[string]*remote // by ID of the storage
}

// Open returns a Store. It does not wait for any storage.
func Open(o Options) (_ *Store, err error) {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Room == nil {
		o.Room = func() error { return nil }
	}
	if o.Lost == nil {
		o.Lost = func(string) {}
	}
	s := &Store{Dir: o.Local, o: o, remotes: map[string]*remote{}, ranges: newRangeCache(cmp.Or(o.RangeBytes, 32<<20))}
	s.reserved = reservations{limit: o.CacheBytes, queries: map[string]int{}}
	if s.cache, err = openCache(&s.o); err != nil {
		return nil, fmt.Errorf("open the cache of data files: %w", err)
	}
	s.metrics = newMetrics(o.Registerer, s.cache)
	s.life, s.stop = context.WithCancel(context.Background())
	if o.Deletion != nil {
		if p := o.Deletion.Placement; p != nil {
			callNeeded.Handle(p, s.serveNeeded)
		}
		s.owned.Go(func() { s.maintain(s.life) })
	}
	return s, nil
}

// Close interrupts all requests to storages. Local files remain accessible. It is idempotent.
func (s *Store) Close() error {
	s.stop()
	s.owned.Wait()
	s.closeRemotes(func(string) bool { return true })
	return nil
}

// IsRemote reports whether a data file is in a storage.
func (s *Store) IsRemote(path string) bool {
	return manifest.StorageOf(s.o.State.Catalog(), path) != nil
}

// Create implements objstore.Store.
func (s *Store) Create(path string) (objstore.Object, error) {
	return s.WithContext(s.life).Create(path)
}

// Open implements objstore.Store.
func (s *Store) Open(path string) (objstore.Reader, error) { return s.WithContext(s.life).Open(path) }

// OpenRemote is like Open for a remote file. It can be canceled, and also verifies a replaced file.
func (s *Store) OpenRemote(ctx context.Context, f *manifest.File) (objstore.Reader, error) {
	release, err := s.pin(ctx, []manifest.File{*f})
	if err != nil {
		return nil, err
	}
	r, err := s.o.Cache.Open(f.Path)
	if err != nil {
		release()
		return nil, err
	}
	return pinnedReader{r, release, func() { s.Distrust(f.Path) }}, nil
}

type pinnedReader struct {
	objstore.Reader
	release, distrust func()
}

// Distrust serves objstore.Distrust.
func (r pinnedReader) Distrust() { r.distrust() }

// Close implements objstore.Reader.
func (r pinnedReader) Close() error {
	defer r.release()
	return r.Reader.Close()
}

// Peek calls read with a remote file without downloading it. Unless the file is cached, each ReadAt
// is a request.
func (s *Store) Peek(ctx context.Context, f *manifest.File, read func(io.ReaderAt) error) error {
	if s.cache.has(f.Path) {
		r, err := s.OpenRemote(ctx, f)
		if err != nil {
			return err
		}
		return errors.Join(read(r), r.Close())
	}
	r, err := s.remoteOf(f.Path)
	if err != nil {
		return err
	}
	err = read(rangeReader(func(p []byte, offset int64) error {
		return r.explain(f.Path, r.ReadAt(ctx, keyOf(f.Path), p, offset))
	}))
	if err != nil && ctx.Err() == nil && r.Failure() == nil { // ranges have no checksum
		s.o.Lost(f.Path)
	}
	return err
}

type rangeReader func(p []byte, offset int64) error

// ReadAt implements io.ReaderAt.
func (r rangeReader) ReadAt(p []byte, offset int64) (int, error) {
	if err := r(p, offset); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Delete implements objstore.Store. A remote file is deleted in the background.
func (s *Store) Delete(path string) error {
	if !s.IsRemote(path) {
		return s.Dir.Delete(path)
	}
	r, err := s.remoteOf(path)
	if err == nil && manifest.PlaceOf(path) == r.place {
		r.garbage.release(path)
	}
	s.cache.remove(path)
	return err
}

// remoteOf returns the client for the storage of a file.
func (s *Store) remoteOf(path string) (*remote, error) {
	def := manifest.StorageOf(s.o.State.Catalog(), path)
	if def == nil {
		return nil, problem.New(problem.NotFound, "the storage of data file %s was dropped", path)
	}
	return s.remote(def)
}
