package log

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
)

// rewriteSuffix ends the name of a segment that is being written anew. A crash leaves such a file
// alone; the next one of the name replaces it.
const rewriteSuffix = ".rewrite"

// ErrPostponed reports that Rewrite has left a segment alone, because no checkpoint covers it yet or
// a snapshot or a backup is under way. A later call will succeed.
var ErrPostponed = errors.New("log: rewrite postponed")

// mergeDivisor says which neighbors Rewrite merges: those that fill at most this fraction of a
// segment together. Without merging, a partition that is sealed often would collect files forever.
const mergeDivisor = 16

type batchRewriter = func(first Offset, batch []byte) ([]byte, error)

// Seal ends the segment of p that is appended to, if it has an offset below before, so that Rewrite
// can replace it. Other nodes have their own files.
func (l *Log) Seal(p Partition, before Offset) error {
	part, err := l.partition(p)
	if err != nil {
		return err
	}
	return l.groupOf(p).sealActive(part, before)
}

func (g *group) sealActive(p *partition, before Offset) error {
	defer g.store.replacing.leave()
	if !g.store.replacing.enter() { // an installation also replaces the appender
		return ErrPostponed
	}
	if err := p.load(); err != nil {
		return p.readError(err)
	}
	g.replica.appender.writing.Lock()
	defer g.replica.appender.writing.Unlock()
	if s := p.active(); s != nil && s.base < min(before, p.next) && !p.table.dropped.Load() {
		p.seal(s)
	}
	return nil
}

// Rewrite replaces the batches of p, one of the partitions from FirstBatches on, by what rewrite
// makes of them, and returns how many bytes that has freed here. Offsets stay as they are. It looks
// at the sealed segments that end at or before an offset, oldest first, and may stop with
// ErrPostponed. Other nodes have their own files.
func (l *Log) Rewrite(p Partition, before Offset, rewrite batchRewriter) (freed int64, err error) {
	part, err := l.partition(p)
	if err != nil {
		return 0, err
	}
	return l.groupOf(p).rewrite(part, before, part.store.segmentBytes/mergeDivisor, rewrite)
}

// rewrite also merges pairs of segments that have at most small bytes. It never merges the last
// segment, which a restart may append to.
func (g *group) rewrite(p *partition, before Offset, small int64, rewrite batchRewriter) (freed int64, err error) {
	for all := p.sealed(before); len(all) > 0; {
		run := all[:1]
		if len(all) > 1 && all[1] != p.last() && all[0].fileSize()+all[1].fileSize() <= small {
			run = all[:2]
		}
		n, err := g.rewriteSegments(run, rewrite)
		if freed += n; err != nil {
			return freed, fmt.Errorf("rewrite segment %s: %w", run[0].path, p.readError(err))
		}
		all = all[len(run):]
	}
	return freed, nil
}

// sealed returns the sealed segments with kept changes that end at or before an offset.
func (p *partition) sealed(before Offset) []*segment {
	p.mu.RLock()
	defer p.mu.RUnlock()
	var all []*segment
	for _, s := range p.segments[p.firstKeptLocked(p.start.Load().Offset):] {
		if limit := Offset(s.limit.Load()); limit != 0 && limit <= before {
			all = append(all, s)
		}
	}
	return all
}

// rewriteSegments writes one or two segments into a new file, durably, and puts it in the place of
// the first if that frees bytes or a file. A crash may leave the second segment: the first then has
// frames behind its limit, which are not part of the log.
func (g *group) rewriteSegments(run []*segment, rewrite batchRewriter) (freed int64, err error) {
	fs, first := g.store.fs, run[0]
	path := first.path + rewriteSuffix
	freed, err = g.writeRewritten(path, run, rewrite)
	if err == nil && (freed > 0 || len(run) > 1) {
		if g.whileUnread(func() bool { return first.part.exchange(first, path) }) {
			if err := durable.SyncDir(fs, first.part.dir); err != nil || len(run) == 1 {
				return freed, err
			}
			return freed, g.dropMerged(first.base, run[1])
		}
		err = ErrPostponed
	}
	if rerr := fs.Remove(path); err == nil && rerr != nil && !oserror.IsNotExist(rerr) {
		err = rerr
	}
	return 0, err
}

// writeRewritten returns by how many bytes the new file is smaller than the segments.
func (g *group) writeRewritten(path string, run []*segment, rewrite batchRewriter) (freed int64, err error) {
	file, err := g.store.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	out := bufio.NewWriterSize(file, scanChunk)
	for _, s := range run {
		n, err := g.copyRewritten(s, out, rewrite)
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
func (g *group) copyRewritten(s *segment, out io.Writer, rewrite batchRewriter) (freed int64, err error) {
	rd := newReader(s.part, s.base, scanChunk)
	rd.below = true
	generation := s.part.generation.Load()
	for limit := Offset(s.limit.Load()); rd.want < limit; {
		f, ok, err := rd.nextOf(generation, limit)
		if err != nil {
			return 0, err
		}
		if !ok || f.index > g.progress.durable() {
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

// whileUnread calls change while nobody reads segments, unless files have to stay as they are. It
// reports whether the change was made. It takes its locks in the order of deletePrefix.
func (g *group) whileUnread(change func() bool) (done bool) {
	g.store.replacing.alone(func() {
		g.replica.drops.unlessHeld(func() { done = change() })
	})
	return done
}

// dropMerged removes s, whose frames the segment at base has durably too.
func (g *group) dropMerged(base Offset, s *segment) error {
	p := s.part
	removed := g.whileUnread(func() bool {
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
		merged := newSegment(p, base, Offset(s.limit.Load()))
		p.segments = slices.Concat(p.segments[:i-1], []*segment{merged}, p.segments[i+1:])
		p.generation.Add(1)
		return true
	})
	if !removed {
		return ErrPostponed
	}
	return durable.SyncDir(p.store.fs, p.dir)
}

// exchange is called while nobody reads. Readers then find their place anew.
func (p *partition) exchange(s *segment, path string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	fs := p.store.fs
	for i := range p.segments {
		if p.segments[i] != s || p.table.dropped.Load() {
			continue
		}
		if err := fs.Remove(s.indexPath()); err != nil && !oserror.IsNotExist(err) { // it must not describe another file
			return false
		}
		if err := fs.Rename(path, s.path); err != nil {
			return false
		}
		p.store.forgetSegment(s)
		p.segments[i] = newSegment(p, s.base, Offset(s.limit.Load()))
		p.generation.Add(1)
		return true
	}
	return false
}
