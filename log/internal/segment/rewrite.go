package segment

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

// rewriteSuffix ends the name of a segment that is being rewritten. A crash leaves such a file
// alone; the next one of the name replaces it.
const rewriteSuffix = ".rewrite"

// ErrPostponed reports that Rewrite has left a segment alone, because no checkpoint covers it yet or
// a snapshot or a backup is under way. A later call will succeed.
var ErrPostponed = errors.New("log: rewrite postponed")

// BatchRewriter returns the replacement of the batch that starts at offset first.
type BatchRewriter = func(first types.Offset, batch []byte) ([]byte, error)

// SealBefore seals the active segment if it has an offset below before.
func (p *Partition) SealBefore(before types.Offset) error {
	defer p.store.replacing.leave()
	if !p.store.replacing.enter() {
		return ErrPostponed
	}
	if err := p.Load(); err != nil {
		return p.readError(err)
	}
	p.store.writing.Lock()
	defer p.store.writing.Unlock()
	if s := p.active(); s != nil && s.base < min(before, p.next) && !p.table.dropped.Load() {
		p.seal(s)
	}
	return nil
}

// Rewrite implements Log.Rewrite. It also merges pairs of segments that have at most small bytes,
// but never the last segment, which a restart may append to.
func (c *Cleaner) Rewrite(p *Partition, before types.Offset, small int64, rewrite BatchRewriter) (freed int64, err error) {
	for all := p.sealed(before); len(all) > 0; {
		run := all[:1]
		if len(all) > 1 && all[1] != p.last() && all[0].fileSize()+all[1].fileSize() <= small {
			run = all[:2]
		}
		n, err := c.rewriteSegments(run, rewrite)
		freed += n
		if err != nil {
			return freed, fmt.Errorf("rewrite segment %s: %w", run[0].path, p.readError(err))
		}
		all = all[len(run):]
	}
	return freed, nil
}

// sealed returns the sealed segments with kept changes that end at or before an offset.
func (p *Partition) sealed(before types.Offset) []*segment {
	p.mu.RLock()
	defer p.mu.RUnlock()
	var all []*segment
	for _, s := range p.segments[p.firstKeptLocked(p.Start().Offset):] {
		if limit := types.Offset(s.limit.Load()); limit != 0 && limit <= before {
			all = append(all, s)
		}
	}
	return all
}

// rewriteSegments writes one or two segments into a new file, durably, and puts it in the place of
// the first if that frees bytes or a file. A crash may leave the second segment: the first then has
// frames after its limit, which are not part of the log.
func (c *Cleaner) rewriteSegments(run []*segment, rewrite BatchRewriter) (freed int64, err error) {
	fs, first := c.store.fs, run[0]
	path := first.path + rewriteSuffix
	freed, err = c.writeRewritten(path, run, rewrite)
	if err == nil && (freed > 0 || len(run) > 1) {
		if c.whileUnread(func() bool { return first.part.exchange(first, path) }) {
			if err := durable.SyncDir(fs, first.part.dir); err != nil || len(run) == 1 {
				return freed, err
			}
			return freed, c.dropMerged(first.base, run[1])
		}
		err = ErrPostponed
	}
	return 0, cmp.Or(err, fileio.RemoveFile(fs, path))
}

// writeRewritten returns by how many bytes the new file is smaller than the segments.
func (c *Cleaner) writeRewritten(path string, run []*segment, rewrite BatchRewriter) (freed int64, err error) {
	file, err := c.store.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	out := bufio.NewWriterSize(file, ScanChunk)
	for _, s := range run {
		n, err := c.copyRewritten(s, out, rewrite)
		if err != nil {
			return 0, err
		}
		freed += n
	}
	if err := out.Flush(); err != nil {
		return 0, err
	}
	return freed, file.Sync()
}

// copyRewritten writes the frames of s with other batches and returns how many bytes they have lost.
func (c *Cleaner) copyRewritten(s *segment, out io.Writer, rewrite BatchRewriter) (freed int64, err error) {
	rd := newReader(s.part, s.base, ScanChunk)
	rd.below = true
	generation := s.part.generation.Load()
	for limit := types.Offset(s.limit.Load()); rd.want < limit; {
		f, ok, err := rd.nextOf(generation, limit)
		if err != nil {
			return 0, err
		}
		if !ok || f.index > c.durable() {
			return 0, ErrPostponed
		}
		body, err := rewrite(f.base, f.records)
		if err != nil {
			return 0, err
		}
		frame := append(make([]byte, frameHeaderSize, frameHeaderSize+len(body)), body...)
		if err := sealFrame(frame, s.part.seed, f); err != nil {
			return 0, err
		}
		if _, err := out.Write(frame); err != nil {
			return 0, err
		}
		freed += f.size - int64(len(frame))
	}
	return freed, nil
}

// whileUnread calls change while no goroutine reads segments, unless files have to stay as they are. It
// reports whether the change was made. It takes its locks in the order of deletePrefix.
func (c *Cleaner) whileUnread(change func() bool) (done bool) {
	c.store.replacing.alone(func() {
		c.unlessHeld(func() { done = change() })
	})
	return done
}

// dropMerged removes s, whose frames the segment at base has durably too.
func (c *Cleaner) dropMerged(base types.Offset, s *segment) error {
	p := s.part
	removed := c.whileUnread(func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		i := slices.Index(p.segments, s)
		if i < 1 || p.segments[i-1].base != base || p.table.dropped.Load() {
			return false
		}
		p.store.forgetSegment(s)
		if p.removeSegment(s) != nil {
			return false
		}
		p.store.forgetSegment(p.segments[i-1])
		merged := newSegment(p, base, types.Offset(s.limit.Load()))
		p.segments = slices.Concat(p.segments[:i-1], []*segment{merged}, p.segments[i+1:])
		p.generation.Add(1)
		return true
	})
	if !removed {
		return ErrPostponed
	}
	return durable.SyncDir(p.store.fs, p.dir)
}

// exchange is called while no goroutine reads. Readers then find their place anew.
func (p *Partition) exchange(s *segment, path string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	fs, i := p.store.fs, slices.Index(p.segments, s)
	if i < 0 || p.table.dropped.Load() {
		return false
	}
	// The index is removed first, because it must not describe another file.
	if fileio.RemoveFile(fs, s.indexPath()) != nil || fs.Rename(path, s.path) != nil {
		return false
	}
	p.store.forgetSegment(s)
	p.segments[i] = newSegment(p, s.base, types.Offset(s.limit.Load()))
	p.generation.Add(1)
	return true
}
