package tier

import (
	"context"
	"fmt"
	"io"
	"sort"

	lru "github.com/hashicorp/golang-lru/v2"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Limits of the caches.
const (
	cachedIndexes = 1024
	cachedBlocks  = 32
)

// Options configures a Reader. All fields are required.
type Options struct {
	Log   *log.Log
	State *materializer.Materializer
	// Peek calls read with the contents of a data file, which it should not download as a whole.
	Peek func(ctx context.Context, f *manifest.File, read func(io.ReaderAt) error) error
}

// Reader reads the batches of topics that have left the log. It is safe for concurrent use. A nil Reader
// knows no segments.
type Reader struct {
	options  Options
	listings Listings
	indexes  *lru.Cache[string, []block] // by path
	blocks   *lru.Cache[blockKey, []log.Record]
}

type blockKey struct {
	path     string
	position int64
}

// NewReader returns a Reader.
func NewReader(o Options) *Reader {
	r := &Reader{options: o}
	// New fails only for a size below 1.
	r.indexes, _ = lru.New[string, []block](cachedIndexes)
	r.blocks, _ = lru.New[blockKey, []log.Record](cachedBlocks)
	return r
}

// segments returns the segments that consumers of a partition may read.
func (r *Reader) segments(p log.Partition) ([]manifest.Segment, error) {
	if r == nil || p.ID < log.FirstBatches {
		return nil, nil
	}
	if t := r.options.State.Catalog().TableByID(p.Table); t == nil || !t.Topic.IsTiered() {
		return nil, nil
	}
	start := r.options.Log.Start(p) // before the view, which then has the segments up to it
	return manifest.InView(r.options.State, func(v *materializer.View) ([]manifest.Segment, error) {
		all, err := r.listings.Of(v, p.Table)
		return Reachable(all[p.ID], start), err
	})
}

// Start returns the first offset of a partition whose log began at logStart before the call.
func (r *Reader) Start(p log.Partition, logStart log.Offset) (log.Offset, error) {
	segments, err := r.segments(p)
	if len(segments) == 0 {
		return logStart, err
	}
	return min(segments[0].First, logStart), nil
}

// Read returns consecutive batches, beginning with the one that has an offset which the log lacks. If a
// repair has given up that batch, they begin later. The error is problem.Trimmed if no segment has the
// offset. The caller must not modify the result.
func (r *Reader) Read(ctx context.Context, p log.Partition, from log.Offset) ([]log.Record, error) {
	segments, err := r.segments(p)
	if err != nil {
		return nil, err
	}
	if len(segments) == 0 || from < segments[0].First || from >= manifest.SegmentsEnd(segments) {
		return nil, problem.New(problem.Trimmed, "offset %d has been removed", from)
	}
	for i := sort.Search(len(segments), func(i int) bool { return segments[i].Last >= from }); i < len(segments); i++ {
		records, err := r.readSegment(ctx, p, &segments[i].File, from)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", segments[i].Path, err)
		}
		if len(records) > 0 {
			return records, nil
		}
	}
	return r.options.Log.Read(p, manifest.SegmentsEnd(segments), blockBytes)
}

func (r *Reader) readSegment(ctx context.Context, p log.Partition, f *manifest.File, from log.Offset) ([]log.Record, error) {
	blocks, err := r.index(ctx, f)
	i := sort.Search(len(blocks), func(i int) bool { return blocks[i].last >= from })
	if i == len(blocks) {
		return nil, err
	}
	b := blocks[i]
	records, err := cached(ctx, r, r.blocks, blockKey{f.Path, b.position}, f, func(file io.ReaderAt) ([]log.Record, error) { return b.read(file, p) })
	return records[max(sort.Search(len(records), func(i int) bool { return records[i].Offset > from })-1, 0):], err
}

func (r *Reader) index(ctx context.Context, f *manifest.File) ([]block, error) {
	return cached(ctx, r, r.indexes, f.Path, f, func(file io.ReaderAt) ([]block, error) { return readIndex(file, f.Bytes) })
}

// cached returns a value of a cache, which it reads from f if necessary.
func cached[K comparable, V any](ctx context.Context, r *Reader, cache *lru.Cache[K, V], key K, f *manifest.File, read func(io.ReaderAt) (V, error)) (V, error) {
	v, ok := cache.Get(key)
	if ok {
		return v, nil
	}
	err := r.options.Peek(ctx, f, func(file io.ReaderAt) (err error) {
		if v, err = read(file); err == nil {
			cache.Add(key, v)
		}
		return err
	})
	return v, err
}

// SearchFrom returns an offset before which no segment has a record with a timestamp of at least millis.
func (r *Reader) SearchFrom(ctx context.Context, p log.Partition, millis int64) (log.Offset, error) {
	segments, err := r.segments(p)
	for i := range segments {
		if segments[i].MaxTime < millis {
			continue
		}
		blocks, err := r.index(ctx, &segments[i].File)
		if earlier := sort.Search(len(blocks), func(i int) bool { return blocks[i].maxTime >= millis }); earlier > 0 {
			return blocks[earlier-1].last + 1, nil
		}
		return segments[i].First, err
	}
	return manifest.SegmentsEnd(segments), err
}

// MaxTime returns the highest timestamp of a record in the segments, in milliseconds, or -1.
func (r *Reader) MaxTime(p log.Partition) (int64, error) {
	segments, err := r.segments(p)
	millis := int64(-1)
	for i := range segments {
		millis = max(millis, segments[i].MaxTime)
	}
	return millis, err
}
