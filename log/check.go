package log

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"kalamlog.dev/kalam/internal/problem"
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

// CheckRaftLog compares the checksums of the records in the Raft logs. It may run beside writes, so
// it cannot judge the last record of a file.
func (l *Log) CheckRaftLog(ctx context.Context) error {
	dir := os.DirFS(filepath.Join(l.options.Dir, "raft"))
	names, err := fs.Glob(dir, "*/*/tandb/node-*/*.log")
	if err != nil {
		return err
	}
	for _, name := range names {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := checkTanLog(filepath.Join(l.options.Dir, "raft", name)); err != nil {
			if _, gone := fs.Stat(dir, name); !errors.Is(gone, fs.ErrNotExist) { // else it was compacted meanwhile
				return err
			}
		}
	}
	return nil
}

var errTanChunk = errors.New("a record of the raft log has a wrong checksum")

func checkTanLog(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	l, err := readTanLog(f)
	if err != nil {
		return err
	}
	at, err := l.firstDamage()
	switch {
	case errors.Is(err, io.EOF): // the file was closed meanwhile, and cut off behind its last record
		return nil
	case err != nil || at < 0:
		return err
	}
	return &CorruptionError{Path: path, Position: l.fileSize(at), Err: errTanChunk}
}

// firstDamage returns the position of the first unsound chunk that a record follows, or -1.
func (l tanLog) firstDamage() (int64, error) {
	block := make([]byte, tanBlock)
	complete := int64(-1) // a chunk that is known not to be under way
	for at := int64(0); at < l.size; {
		b := block[:min(tanBlock, l.size-at)]
		if _, err := l.ReadAt(b, at); err != nil {
			return -1, err
		}
		position, unsound := firstUnsound(b)
		if !unsound {
			at += tanBlock
			continue
		}
		if at+int64(position) == complete {
			return complete, nil
		}
		_, end, _ := tanChunk(b, position)
		if follows, err := l.recordFollows(at, b[min(end, len(b)):]); err != nil || !follows {
			return -1, err
		}
		complete = at + int64(position) // it may have been written since it was read: read it again
	}
	return -1, nil
}

// firstUnsound returns the position of the first chunk of a block that is not sound.
func firstUnsound(b []byte) (position int, found bool) {
	for position+tanHead <= len(b) {
		_, end, ok := tanChunk(b, position)
		if !ok {
			return position, true
		}
		position = end
	}
	return 0, false
}
