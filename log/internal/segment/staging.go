package segment

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

// Staging is a directory of segments that a replica transfer fills. It is not safe for concurrent use.
//
// A transfer needs only the changes that this node has received neither from an earlier transfer nor
// from the Raft log. It keeps those as far as they match the leader's checksums.
type Staging struct {
	live     *Store
	dir      string
	ends     map[types.Partition]types.Offset // received or verified by this process
	compared map[types.Partition]bool         // all that is staged is known to be the leader's
}

// Staged describes what a Staging has of a Range.
type Staged struct {
	Missing    types.Offset // the first offset that has to be sent
	Uncompared bool         // the changes before Missing need Range.Checksums
	Differed   bool         // intact changes were discarded, because the leader has others
}

// NewStaging returns the Staging in dir, whose segments will replace those of live.
func NewStaging(live *Store, dir string) *Staging {
	return &Staging{
		live: live, dir: dir,
		ends: map[types.Partition]types.Offset{}, compared: map[types.Partition]bool{},
	}
}

// Reset must be called when the directory is renamed or removed.
func (s *Staging) Reset() {
	clear(s.ends)
	clear(s.compared)
}

// Prepare keeps what is staged of ranges, or links it from the directories of completed transfers or
// from the live store. It removes all other files, and describes each range.
func (s *Staging) Prepare(ctx context.Context, ranges []Range, completed []string) (all []Staged, _ error) {
	target := s.live.sibling(s.dir)
	defer target.Close()
	if err := s.removeOtherPartitions(target, ranges); err != nil {
		return nil, err
	}
	for _, r := range ranges {
		staged, err := s.resume(ctx, target, r, completed)
		if err != nil {
			return nil, fmt.Errorf("partition %d of table %d: %w", r.Partition.ID, r.Partition.Table, err)
		}
		all = append(all, staged)
	}
	return all, nil
}

// Receive reads ranges from the offsets that Prepare returned, and syncs what has arrived even after
// err. After syncErr, the directory must be removed, because a second sync would not fail again.
func (s *Staging) Receive(in *bufio.Reader, ranges []Range, from []types.Offset) (err, syncErr error) {
	target := s.live.sibling(s.dir)
	defer target.Close()
	for i, r := range ranges {
		if err == nil && from[i] < r.End {
			err = s.receiveRange(in, target, r, from[i])
		}
	}
	return err, target.Sync()
}

// SyncNames makes the creation and removal of all staged files durable, and of those in other.
func (s *Staging) SyncNames(ranges []Range, other string) error {
	tables, err := fileio.ListNumbers(s.live.fs, s.dir, 32)
	if err != nil {
		return err
	}
	target := s.live.sibling(s.dir)
	target.markDirs(s.dir, other)
	for _, t := range tables {
		target.markDirs(target.tableDir(types.TableID(t)))
	}
	for _, r := range ranges {
		target.markDirs(target.partitionDir(r.Partition))
	}
	return target.Sync()
}

func (s *Staging) removeOtherPartitions(target *Store, ranges []Range) error {
	offered := make(map[types.Partition]bool, len(ranges))
	for _, r := range ranges {
		offered[r.Partition] = true
	}
	ids, err := target.Partitions()
	for _, id := range ids {
		if !offered[id] {
			delete(s.ends, id)
			err = errors.Join(err, s.live.fs.RemoveAll(target.partitionDir(id)))
		}
	}
	return err
}

// receiveRange appends the changes of r from an offset on. It always begins a new segment, because
// the last one may be a link to a segment in use.
func (s *Staging) receiveRange(in *bufio.Reader, target *Store, r Range, from types.Offset) error {
	if more, err := in.ReadByte(); err != nil || more != 1 {
		return errors.Join(io.ErrUnexpectedEOF, err)
	}
	id, err := readPartitionID(in)
	if err != nil {
		return err
	}
	p, err := target.Partition(r.Partition)
	if err != nil || id != p.id {
		return errors.Join(fmt.Errorf("partition %v was sent instead of %v", id, r.Partition), err)
	}
	p.loaded, p.next = true, from
	err = p.receive(in, from == r.Start)
	if p.last() != nil {
		s.ends[id] = p.next
		_ = p.saveIndex() // an index that is missing is rebuilt from the segment
	} else if errors.Is(err, errOtherFrames) {
		s.ends[id] = 0 // the next attempt takes all of the partition from the leader
	}
	if err == nil && p.next != r.End {
		return fmt.Errorf("partition %v ends at offset %d instead of %d", id, p.next, r.End)
	}
	return err
}

// resume leaves in target the valid changes that this node has of r, from its start on.
func (s *Staging) resume(ctx context.Context, target *Store, r Range, completed []string) (Staged, error) {
	p, err := target.Partition(r.Partition)
	if err != nil {
		return Staged{}, err
	}
	end, known := s.ends[p.id]
	if !known {
		delete(s.compared, p.id)
		if end, err = s.find(ctx, p, r, completed); err != nil {
			return Staged{}, err
		}
	}
	delete(s.ends, p.id)
	differed := false
	if end, err = p.keepOnly(r.Start, end); err == nil && end > 0 && len(r.Checksums) > 0 {
		if end, differed, err = p.lastMatch(ctx, r, end); err == nil || ctx.Err() == nil { // what is damaged is sent
			end, err = p.keepOnly(r.Start, end)
		}
	}
	if err != nil {
		return Staged{}, err
	}
	s.ends[p.id] = end
	s.compared[p.id] = s.compared[p.id] || end == 0 || len(r.Checksums) > 0
	return Staged{Missing: max(end, r.Start), Uncompared: !s.compared[p.id], Differed: differed}, nil
}

// find returns where the valid changes in the directory of p end. If it has none that r needs, find
// fills it with links to the files of a complete replica or of the replica in use.
func (s *Staging) find(ctx context.Context, p *Partition, r Range, completed []string) (types.Offset, error) {
	type source struct {
		store *Store
		end   types.Offset
	}
	var sources []source
	for _, dir := range completed {
		sources = append(sources, source{s.live.sibling(dir), math.MaxUint64})
	}
	if own, err := s.live.Partition(p.id); err == nil && own.End() > r.Start {
		sources = append(sources, source{s.live, own.End()})
	}
	end, err := p.verify(ctx, r.Start, r.End)
	for _, from := range sources {
		if err != nil || end > r.Start {
			break
		}
		if err = fileio.RemoveAll(s.live.fs, p.dir); err == nil {
			_ = p.link(from.store.partitionDir(p.id), from.end) // what cannot be linked is sent
			end, err = p.verify(ctx, r.Start, r.End)
		}
	}
	return end, err
}

// link gives p hard links to the segments in dir. An empty segment at end excludes whatever they
// have after that offset.
func (p *Partition) link(dir string, end types.Offset) error {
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
func (p *Partition) segmentsFrom(start types.Offset) (bases []types.Offset, first int, err error) {
	bases, err = p.listSegments()
	slices.Sort(bases)
	after, _ := slices.BinarySearch(bases, start+1)
	return bases, after - 1, err
}

// verify reads the segment files from start to end, and returns the offset at which the first frame
// is missing or damaged. The files are durable up to there.
func (p *Partition) verify(ctx context.Context, start, end types.Offset) (types.Offset, error) {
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
func (s *segment) verify(f vfs.File) types.Offset {
	info, err := f.Stat()
	if err != nil {
		return s.base
	}
	at, limit, x := s.base, types.Offset(s.limit.Load()), &sparseIndex{}
	for w := (frameWindow{seg: s, chunk: ScanChunk, reuse: true}); at < limit; {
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
func (p *Partition) keepOnly(start, end types.Offset) (types.Offset, error) {
	bases, first, err := p.segmentsFrom(start)
	if err != nil {
		return 0, err
	}
	if first < 0 || end <= start {
		return 0, fileio.RemoveAll(p.store.fs, p.dir)
	}
	for i, base := range bases {
		if i < first || base > end {
			err = errors.Join(err, p.removeSegment(newSegment(p, base, base)))
		}
	}
	return end, err
}
