package log

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The changes of a partition are the same on every node. So a transfer needs only the changes that
// this node does not have yet, whoever sent the others: an earlier transfer, or the Raft log before
// the node fell behind.

// resume leaves in target the valid changes that this node has of r, from its start on, and returns
// the first offset that is missing.
func (s *staging) resume(ctx context.Context, target *store, r offeredRange, completed []Index) (Offset, error) {
	p, err := target.partition(r.Partition)
	if err != nil {
		return 0, err
	}
	end, known := s.ends[p.id]
	if !known {
		if end, err = s.find(ctx, p, r, completed); err != nil {
			return 0, err
		}
	}
	delete(s.ends, p.id)
	if end, err = p.keepOnly(r.Start, end); err == nil && end > 0 && len(r.Checksums) > 0 {
		if end, err = p.lastMatch(ctx, r, end); err == nil || ctx.Err() == nil { // what is damaged is sent
			end, err = p.keepOnly(r.Start, end)
		}
	}
	if err != nil {
		return 0, err
	}
	s.ends[p.id] = end
	return max(end, r.Start), nil
}

// find returns where the valid changes in the folder of p end. If it has none that r needs, find
// fills it with links to the files of a complete replica or of the replica in use.
func (s *staging) find(ctx context.Context, p *partition, r offeredRange, completed []Index) (Offset, error) {
	type source struct {
		store *store
		end   Offset
	}
	var sources []source
	for _, index := range completed {
		sources = append(sources, source{s.live.sibling(s.fs.PathJoin(s.live.completeDir(index), stagedSegments)), math.MaxUint64})
	}
	if own, err := s.live.partition(p.id); err == nil && Offset(own.end.Load()) > r.Start {
		sources = append(sources, source{s.live, Offset(own.end.Load())})
	}
	end, err := p.verify(ctx, r.Start, r.End)
	for _, from := range sources {
		if err != nil || end > r.Start {
			break
		}
		if err = removeAll(s.fs, p.dir); err == nil {
			_ = p.link(from.store.partitionDir(p.id), from.end) // what cannot be linked is sent
			end, err = p.verify(ctx, r.Start, r.End)
		}
	}
	return end, err
}

// link gives p hard links to the segments in dir. An empty segment at end excludes whatever they
// have after that offset.
func (p *partition) link(dir string, end Offset) error {
	fs := p.store.fs
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	if err := fs.MkdirAll(p.dir, 0o755); err != nil {
		return err
	}
	if end < math.MaxUint64 {
		if err := p.store.createFile(newSegment(p, end, 0)); err != nil {
			return err
		}
	}
	for _, name := range names {
		if base, ok := parseSegmentName(name); ok && base < end {
			err = errors.Join(err, fs.Link(fs.PathJoin(dir, name), fs.PathJoin(p.dir, name)))
		}
	}
	return err
}

// segmentsFrom returns the bases of the segment files, ascending, and the position of the one that
// would have start; -1 if there is none.
func (p *partition) segmentsFrom(start Offset) (bases []Offset, first int, err error) {
	bases, err = p.listSegments()
	slices.Sort(bases)
	after, _ := slices.BinarySearch(bases, start+1)
	return bases, after - 1, err
}

// verify reads the segment files from start to end, and returns the offset at which the first frame
// is missing or damaged. The files are durable up to there.
func (p *partition) verify(ctx context.Context, start, end Offset) (Offset, error) {
	bases, first, err := p.segmentsFrom(start)
	if err != nil || first < 0 {
		return 0, err
	}
	at := bases[first]
	for i := first; i < len(bases) && bases[i] == at && at < end; i++ {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		limit := end
		if i+1 < len(bases) {
			limit = min(end, bases[i+1])
		}
		s := newSegment(p, at, limit)
		f, err := p.store.fs.Open(s.path)
		if err != nil {
			return 0, err
		}
		at = s.verify(f)
		_ = f.Close() // it was only read
	}
	return at, nil
}

// verify returns the offset after the valid frames of s, and writes their index.
func (s *segment) verify(f vfs.File) Offset {
	info, err := f.Stat()
	if err != nil {
		return s.base
	}
	at, limit, x := s.base, Offset(s.limit.Load()), &sparseIndex{}
	for w := (frameWindow{seg: s, chunk: scanChunk, reuse: true}); at < limit; {
		fr, err := w.next(f, info.Size(), at)
		if err != nil || fr.end() > limit {
			break
		}
		x.add(fr, w.position-fr.size)
		at = fr.end()
	}
	if f.SyncData() != nil {
		return s.base
	}
	_ = s.saveIndex(x) // an index that is missing is rebuilt from the segment
	return at
}

// keepOnly removes the segment files that lie before start or after end, and all of them if they do
// not have the change at start. It returns end, or 0 if it removed all.
func (p *partition) keepOnly(start, end Offset) (Offset, error) {
	bases, first, err := p.segmentsFrom(start)
	if err != nil {
		return 0, err
	}
	if first < 0 || end <= start {
		return 0, removeAll(p.store.fs, p.dir)
	}
	for i, base := range bases {
		if i < first || base > end {
			err = errors.Join(err, p.removeSegment(newSegment(p, base, base)))
		}
	}
	return end, err
}
