package log

import (
	"context"
	"path/filepath"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/raftstore"
)

// Check reads all kept changes of a partition and compares their checksums. It may run beside
// writes and retention.
func (l *Log) Check(ctx context.Context, id Partition) error {
	p, err := l.partition(id)
	if err != nil {
		return err
	}
	if err = p.checkFrames(ctx); err == nil {
		err = p.checkPaths()
	}
	if p.table.dropped.Load() {
		return nil
	}
	return err
}

func (p *partition) checkFrames(ctx context.Context) error {
	r := p.scan(p.start.Load().Offset, 0).reader
	for end := Offset(p.end.Load()); r.want < end; {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		generation := p.generation.Load()
		_, _, err := r.nextOf(generation, end)
		switch start := p.start.Load().Offset; {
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
func (p *partition) checkPaths() error {
	generation := p.generation.Load()
	for _, s := range p.describe() {
		_, err := p.store.fs.Stat(p.store.fs.PathJoin(p.dir, segmentName(s.Base)))
		if err != nil && s.End > max(s.Base, p.start.Load().Offset) && p.generation.Load() == generation {
			return err
		}
	}
	return nil
}

// CheckRaftLog verifies the checksums of the records in the Raft logs. It may run concurrently with
// writes, so it cannot verify the last record of a file.
func (l *Log) CheckRaftLog(ctx context.Context) error {
	return raftstore.Check(ctx, filepath.Join(l.options.Dir, raftDir))
}
