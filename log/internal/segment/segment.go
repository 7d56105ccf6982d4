package segment

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/spool"
	"kalamlog.dev/kalam/log/internal/types"
)

const (
	segmentSuffix = ".log"
	indexSuffix   = ".index"
)

// segment is one append-only file of frames: those of its partition from offset base to limit. What
// the file holds after limit was written before a crash, or ahead in a spool, and is not part of the log.
type segment struct {
	part *Partition
	base types.Offset
	path string

	spool *spool.Spool // with which it shares its file since this run has begun it; nil: none

	limit atomic.Uint64 // first offset after the segment; 0 while it is the one appended to
	dirty atomic.Bool   // has writes that no sync has covered
	bytes atomic.Int64  // of complete frames; -1 if only the file knows

	saving sync.Mutex // one writer of the index file at a time; guards index.saved

	size      int64 // append position, known to the appender alone
	started   int64 // up to which the disk was given what was appended
	startedAt int64 // the time of the entry with which it was

	// of the segment appended to, guarded by part.mu; nil for others, whose index lives in openFile
	index *sparseIndex
}

func segmentName(base types.Offset) string { return fmt.Sprintf("%020d%s", base, segmentSuffix) }

// parseSegmentName returns the base that a segment's file name states.
func parseSegmentName(name string) (types.Offset, bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	n, err := strconv.ParseUint(digits, 10, 64)
	return types.Offset(n), ok && len(digits) == 20 && err == nil
}

func newSegment(p *Partition, base, limit types.Offset) *segment {
	s := &segment{part: p, base: base, path: p.store.fs.PathJoin(p.dir, segmentName(base))}
	s.limit.Store(uint64(limit))
	s.bytes.Store(-1)
	return s
}

func (s *segment) indexPath() string { return strings.TrimSuffix(s.path, segmentSuffix) + indexSuffix }

func (s *segment) damage(position int64, err error) error {
	return &fileio.CorruptionError{Path: s.path, Position: position, Err: err}
}

// The disk is given what was appended to a segment when that is behindLeast. If all waited for the next
// checkpoint, that would keep the disk from the Raft log, and so writers waiting, for as long as it
// takes to write it. Under a heavy load it gets more at once and less often, which it writes faster.
const (
	behindLeast = 1 << 20
	behindMost  = 8 << 20
	behindPause = 50 * time.Millisecond
)

// writeBehind is called when the frames of an entry with a timestamp are appended to f, the file of s.
func (s *segment) writeBehind(f vfs.File, timestamp int64) {
	waiting := s.size - s.started
	if waiting >= behindMost || waiting >= behindLeast && timestamp-s.startedAt >= behindPause.Microseconds() {
		fileio.StartWriteback(f.Fd(), s.started, waiting)
		s.started, s.startedAt = s.size, timestamp
	}
}

// entries returns the index of s, whose open file is f.
func (s *segment) entries(f *openFile) ([]indexEntry, error) {
	s.part.mu.RLock()
	live := s.index
	var entries []indexEntry
	if live != nil {
		entries = live.entries
	}
	s.part.mu.RUnlock()
	if live != nil {
		return entries, nil
	}
	f.index.once.Do(func() {
		x, _, err := s.loadIndex(f, types.Offset(s.limit.Load()))
		if err != nil {
			f.index.err = err
			return
		}
		f.index.entries = x.entries
		if x.saved < len(x.entries) {
			_ = s.saveIndex(x) // an index that cannot be saved is made again the next time
		}
	})
	return f.index.entries, f.index.err
}

// loadIndex reads the index of the frames before end and completes it from the segment. It returns
// the position of end in the file. Frames before end that cannot be read are damage.
func (s *segment) loadIndex(f vfs.File, end types.Offset) (*sparseIndex, int64, error) {
	entries, whole := s.readIndexFile(end)
	x := &sparseIndex{entries: entries}
	if whole {
		x.saved = len(entries)
	}
	from := indexEntry{offset: s.base}
	if len(entries) > 0 {
		from = entries[len(entries)-1]
		x.entries = entries[:len(entries)-1]
	}
	position, err := s.scan(f, from, end, x)
	if err != nil && from.position > 0 {
		x = &sparseIndex{}
		position, err = s.scan(f, indexEntry{offset: s.base}, end, x)
	}
	return x, position, err
}

// readIndexFile returns the stored entries of frames before end, and whether more may be appended
// to the file.
func (s *segment) readIndexFile(end types.Offset) ([]indexEntry, bool) {
	data, err := fileio.ReadFile(s.part.store.fs, s.indexPath())
	if err != nil {
		return nil, false
	}
	entries, whole := decodeIndex(data, indexSeed(s.part.id, s.base))
	for i, e := range entries {
		if e.offset >= end {
			return entries[:i], false
		}
	}
	if len(entries) > 0 && entries[0].offset != s.base {
		return nil, false
	}
	return entries, whole
}

// scan reads the frames from one on up to end, adds them to x and returns the position of end.
func (s *segment) scan(f vfs.File, from indexEntry, end types.Offset, x *sparseIndex) (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, fmt.Errorf("scan segment: %w", err)
	}
	w := frameWindow{seg: s, position: from.position, chunk: ScanChunk}
	at := from.offset
	for at < end {
		fr, err := w.next(f, info.Size(), at)
		if err != nil {
			return 0, err
		}
		x.add(fr, w.position-fr.size)
		at = fr.end()
	}
	if at > end {
		return 0, s.damage(w.position, fmt.Errorf("%w: offset %d lies within a frame", errFrame, end))
	}
	return w.position, nil
}

// saveIndex appends what the index file lacks, or rewrites it if it held something else.
func (s *segment) saveIndex(x *sparseIndex) error {
	s.saving.Lock()
	defer s.saving.Unlock()
	s.part.mu.RLock()
	entries := x.entries
	s.part.mu.RUnlock()
	if x.saved == len(entries) {
		return nil
	}
	fs := s.part.store.fs
	chunk := appendIndexChunk(nil, indexSeed(s.part.id, s.base), entries[x.saved:])
	file, at, err := s.openIndex(fs, x.saved)
	if err != nil {
		return fmt.Errorf("save index: %w", err)
	}
	_, err = file.WriteAt(chunk, at)
	if err := cmp.Or(err, file.Close()); err != nil {
		return fmt.Errorf("save index: %w", err)
	}
	x.saved = len(entries)
	return nil
}

// openIndex opens the index file for writing and returns where the next chunk goes.
func (s *segment) openIndex(fs vfs.FS, saved int) (vfs.File, int64, error) {
	if saved == 0 {
		file, err := fs.Create(s.indexPath(), vfs.WriteCategoryUnspecified)
		return file, 0, err
	}
	file, err := fs.OpenReadWrite(s.indexPath(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		file.Close()
		return nil, 0, err
	}
	return file, info.Size(), nil
}

// Sizes of reads.
const (
	pointChunk = 8 << 10
	ScanChunk  = 256 << 10
)

// frameWindow reads consecutive frames of one segment.
type frameWindow struct {
	seg      *segment
	position int64  // in the file, of buf
	buf      []byte // read and not yet decoded
	chunk    int    // how much is read at once

	reuse bool   // the memory of buf is used again for what follows
	room  []byte // that memory
}

// next returns the frame at the window's position, which must have base. The file counts size
// bytes; a frame beyond is damage. The frame aliases a buffer that is only reused if w.reuse is set.
func (w *frameWindow) next(f io.ReaderAt, size int64, base types.Offset) (frame, error) {
	if err := w.fill(f, size, frameHeaderSize); err != nil {
		return frame{}, err
	}
	need, err := frameSize(w.buf)
	if err != nil {
		return frame{}, w.seg.damage(w.position, err)
	}
	if err := w.fill(f, size, need); err != nil {
		return frame{}, err
	}
	fr, err := decodeFrame(w.buf[:need], w.seg.part.seed)
	if err == nil && fr.base != base {
		err = fmt.Errorf("%w: offset %d stands where %d belongs", errFrame, fr.base, base)
	}
	if err != nil {
		return frame{}, w.seg.damage(w.position, err)
	}
	w.position += need
	w.buf = w.buf[need:]
	return fr, nil
}

func (w *frameWindow) fill(f io.ReaderAt, size, need int64) error {
	have := int64(len(w.buf))
	if have >= need {
		return nil
	}
	left := size - w.position
	if left < need {
		return w.seg.damage(w.position, fmt.Errorf("%w: %d bytes needed, %d left", io.ErrUnexpectedEOF, need, max(left, 0)))
	}
	buf := w.space(min(max(need, int64(w.chunk)), left))
	copy(buf, w.buf)
	n, err := f.ReadAt(buf[have:], w.position+have)
	if err != nil && (err != io.EOF || int64(n) < need-have) {
		return w.seg.damage(w.position+have+int64(n), fmt.Errorf("read: %w", err))
	}
	w.buf = buf[:have+int64(n)]
	return nil
}

// space returns a buffer, which may have what is in w.buf at another place.
func (w *frameWindow) space(size int64) []byte {
	if !w.reuse {
		return make([]byte, size)
	}
	if int64(cap(w.room)) < size {
		w.room = make([]byte, size)
	}
	return w.room[:size]
}
