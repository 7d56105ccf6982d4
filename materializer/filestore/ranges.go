package filestore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

const (
	extentBytes = 2 << 20  // limit of a request, unless a single page is larger
	tailBytes   = 64 << 10 // the first request, which usually covers the footer and the page indexes
)

// PrefersRanges reports whether a file is remote, and the files of its table would displace each other in the cache.
func (s *Store) PrefersRanges(path string, tableBytes int64) bool {
	return tableBytes > s.o.CacheBytes/2 && s.IsRemote(path)
}

// OpenRanged is like OpenRemote, but does not download the file unless it is small and the disk has
// room for it. It sends no request for another file until that is read.
func (s *Store) OpenRanged(ctx context.Context, f *manifest.File) (objstore.Reader, error) {
	if f.Bytes <= extentBytes || s.cache.has(f.Path) {
		if r, err := s.OpenRemote(ctx, f); !problem.Is(err, problem.DiskFull) {
			return r, err
		}
	}
	read := rangeReader(func(p []byte, offset int64) error { return s.ReadRange(ctx, f, p, offset) })
	return rangedFile{io.NewSectionReader(read, 0, f.Bytes)}, nil
}

type rangedFile struct{ *io.SectionReader }

// Close implements objstore.Reader.
func (rangedFile) Close() error { return nil }

// ReadRange fills p with a part of a remote file, which must not exceed the file. It requests the pages
// that contain the part, verifies them, and keeps them in memory for a while.
func (s *Store) ReadRange(ctx context.Context, f *manifest.File, p []byte, offset int64) error {
	r, err := s.remoteOf(f.Path)
	if err != nil {
		return err
	}
	if offset < 0 || offset+int64(len(p)) > f.Bytes {
		return io.ErrUnexpectedEOF
	}
	if err = s.readRange(ctx, r, f, p, offset); isLoss(err) {
		s.ranges.remove(func(path string) bool { return path == f.Path }) // its footer may be at fault
	}
	return r.explain(f.Path, err)
}

func (s *Store) readRange(ctx context.Context, r *remote, f *manifest.File, p []byte, offset int64) error {
	tail, err := s.ranges.get(rangeKey{f.Path, -1}, func() (*part, error) { return r.readTail(ctx, f) })
	if err != nil {
		return err
	}
	end := offset + int64(len(p))
	extents := tail.extents[sort.Search(len(tail.extents), func(i int) bool { return tail.extents[i].End > offset }):]
	extents = extents[:sort.Search(len(extents), func(i int) bool { return extents[i].Start >= end })]
	fill := func(ctx context.Context, i int) (err error) {
		e, from := extents[i], tail
		if e.End < f.Bytes {
			from, err = s.ranges.get(rangeKey{f.Path, e.Start}, func() (*part, error) { return r.readExtent(ctx, f, e) })
		}
		if start := max(e.Start, offset); err == nil {
			copy(p[start-offset:], from.data[start-e.Start:])
		}
		return err
	}
	if len(extents) == 1 {
		return fill(ctx, 0)
	}
	return inParallel(ctx, len(extents), fill)
}

// part is the content of an extent. The last one of a file also lists all extents.
type part struct {
	data    []byte
	extents []datafile.Extent
}

func (p *part) size() int64 {
	const overhead, perExtent = 256, 24
	return int64(overhead + len(p.data) + perExtent*len(p.extents))
}

func (r *remote) readExtent(ctx context.Context, f *manifest.File, e datafile.Extent) (*part, error) {
	data := make([]byte, e.End-e.Start)
	if err := r.ReadAt(ctx, keyOf(f.Path), data, e.Start); err != nil {
		return nil, err
	}
	if err := e.Check(data); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrChecksum, err)
	}
	return &part{data: data}, nil
}

// readTail reads the last extent of a file.
func (r *remote) readTail(ctx context.Context, f *manifest.File) (*part, error) {
	var tail []byte
	var failed error
	from := func(offset int64) []byte { // extends tail to begin at or before offset
		if have := f.Bytes - int64(len(tail)); offset < have && failed == nil {
			more := make([]byte, min(have, max(have-offset, tailBytes)))
			failed = r.ReadAt(ctx, keyOf(f.Path), more, have-int64(len(more)))
			tail = append(more, tail...)
		}
		if failed != nil {
			return nil
		}
		return tail[int64(len(tail))-(f.Bytes-offset):]
	}
	extents, err := datafile.Extents(rangeReader(func(p []byte, offset int64) error {
		if offset < 0 || offset+int64(len(p)) > f.Bytes {
			return io.ErrUnexpectedEOF
		}
		copy(p, from(offset))
		return failed
	}), f.Bytes, extentBytes)
	if err != nil && failed == nil {
		return nil, errors.Join(ErrChecksum, err)
	}
	if failed != nil {
		return nil, failed
	}
	data := slices.Clone(from(extents[len(extents)-1].Start))
	return &part{data: data, extents: extents}, failed
}

// rangeKey names a part by its start, or by -1 if it is the last one.
type rangeKey struct {
	path  string
	start int64
}

// rangeCache keeps the most recently used parts of remote files in memory.
type rangeCache struct {
	mu    sync.Mutex
	parts *simplelru.LRU[rangeKey, *part]
	free  int64
}

func newRangeCache(bytes int64) *rangeCache {
	c := &rangeCache{free: bytes}
	c.parts, _ = simplelru.NewLRU(math.MaxInt, func(_ rangeKey, p *part) { c.free += p.size() }) // the size is valid
	return c
}

// get returns a part, which it loads if necessary. Concurrent callers may each load it.
func (c *rangeCache) get(key rangeKey, load func() (*part, error)) (*part, error) {
	c.mu.Lock()
	p, ok := c.parts.Get(key)
	c.mu.Unlock()
	if ok {
		return p, nil
	}
	p, err := load()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.parts.Remove(key)
	c.parts.Add(key, p)
	for c.free -= p.size(); c.free < 0 && c.parts.Len() > 2; { // a read needs the part and its file's last one
		c.parts.RemoveOldest()
	}
	return p, nil
}

func (c *rangeCache) remove(selected func(path string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range c.parts.Keys() {
		if selected(key.path) {
			c.parts.Remove(key)
		}
	}
}
