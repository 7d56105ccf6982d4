package segment

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

// Check reads all kept changes and verifies their checksums.
func (p *Partition) Check(ctx context.Context) error {
	err := p.checkFrames(ctx)
	if err == nil {
		err = p.checkPaths()
	}
	if p.table.dropped.Load() {
		return nil
	}
	return err
}

func (p *Partition) checkFrames(ctx context.Context) error {
	r := p.Scan(p.Start().Offset, 0).reader
	for end := p.End(); r.want < end; {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		generation := p.generation.Load()
		_, _, err := r.nextOf(generation, end)
		switch start := p.Start().Offset; {
		case err == nil:
		case problem.Is(err, problem.Trimmed) && r.want < start, p.generation.Load() != generation:
			r.want, r.seg = max(r.want, start), nil
		default:
			return err
		}
	}
	return nil
}

// checkPaths finds the segments that were deleted while they are open, and so can still be read.
func (p *Partition) checkPaths() error {
	generation := p.generation.Load()
	for _, s := range p.describe() {
		_, err := p.store.fs.Stat(p.store.fs.PathJoin(p.dir, segmentName(s.Base)))
		if err != nil && s.End > max(s.Base, p.Start().Offset) && p.generation.Load() == generation {
			return err
		}
	}
	return nil
}

// CheckEmpty returns a *CorruptionError if the partition has a segment file.
func (p *Partition) CheckEmpty() error {
	if bases, err := p.listSegments(); err != nil || len(bases) > 0 {
		return errors.Join(&fileio.CorruptionError{Path: p.dir, Err: errors.New("the state knows nothing of these changes")}, err)
	}
	return nil
}

// Info describes one segment.
type Info struct {
	Base   types.Offset
	End    types.Offset // the partition's end for the one appended to
	Bytes  int64
	Sealed bool
}

// Segments lists the segments that hold kept changes, in order.
func (p *Partition) Segments() ([]Info, error) {
	if p.table.dropped.Load() || p.End() == 0 {
		return nil, nil
	}
	defer p.store.replacing.leave()
	if !p.store.replacing.enter() {
		return nil, ErrInstalling()
	}
	if err := p.Load(); err != nil {
		return nil, p.readError(err)
	}
	return p.describe(), nil
}

func (p *Partition) describe() []Info {
	p.mu.RLock()
	segments := p.segments[p.firstKeptLocked(p.Start().Offset):]
	p.mu.RUnlock()
	infos := make([]Info, 0, len(segments))
	for i, s := range segments {
		limit := types.Offset(s.limit.Load())
		info := Info{Base: s.base, End: limit, Sealed: limit != 0, Bytes: s.bytes.Load()}
		if i+1 < len(segments) {
			info.End = segments[i+1].base
		} else if limit == 0 {
			info.End = p.End()
		}
		if info.Bytes < 0 {
			info.Bytes = s.fileSize()
		}
		if info.Sealed && info.Bytes > 0 {
			s.bytes.CompareAndSwap(-1, info.Bytes) // it will not change any more
		}
		infos = append(infos, info)
	}
	return infos
}

// KeptBytes is how much the segments hold of the partitions that were used since the start.
func (s *Store) KeptBytes() float64 {
	sum := int64(0)
	for _, p := range s.loadedPartitions() {
		p.mu.RLock()
		loaded := p.loaded
		p.mu.RUnlock()
		if !loaded {
			continue
		}
		for _, info := range p.describe() {
			sum += info.Bytes
		}
	}
	return float64(sum)
}
