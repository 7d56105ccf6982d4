package segment

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

var errGone = errors.New("no segment holds the offset")

// reader walks the frames of one partition in order. It is not safe for concurrent use.
type reader struct {
	part  *Partition
	want  types.Offset // no frame that ends at or before it is returned
	chunk int

	// reads what lies before the partition's start too; the caller keeps it from being deleted
	below bool

	// frames are valid until one is returned that was not buffered
	reuse bool

	// memory that every window starts with; if it is set, a frame is valid only until the next one
	room []byte

	seg        *segment     // nil until positioned
	generation uint64       // of part, when positioned
	at         types.Offset // base of the frame at window's position
	window     frameWindow

	batches *reader // where it has read the last batch that a frame refers to
}

func newReader(p *Partition, from types.Offset, chunk int) *reader {
	return &reader{part: p, want: from, chunk: chunk}
}

// next returns the first frame that it has not returned and that holds an offset from want on, if
// one lies before end. end is what the partition's end was at some time. The frame aliases a buffer
// that is only reused if r.reuse is set.
func (r *reader) next(end types.Offset) (frame, bool, error) {
	for r.want < end {
		if err := r.trimmed(nil); err != nil {
			return frame{}, false, err
		}
		if r.seg == nil || r.generation != r.part.generation.Load() {
			if err := r.locate(); err != nil {
				return frame{}, false, r.trimmed(err)
			}
		}
		if limit := r.seg.limit.Load(); limit != 0 && uint64(r.at) >= limit {
			r.seg = nil
			continue
		}
		f, err := r.read()
		if err != nil {
			return frame{}, false, r.trimmed(err)
		}
		r.at = f.end()
		if r.at > r.want {
			r.want = r.at
			return f, true, nil
		}
	}
	return frame{}, false, nil
}

// trimmed returns err, unless retention has taken what the reader wants: then it says that.
func (r *reader) trimmed(err error) error {
	if start := r.part.start.Load(); !r.below && r.want < start.Offset {
		return errTrimmed(r.want, start.Offset)
	}
	return err
}

// buffered reports whether the next frame is in memory as a whole.
func (r *reader) buffered() bool {
	if len(r.window.buf) < frameBodyStart {
		return false
	}
	need, err := frameSize(r.window.buf)
	return err == nil && int64(len(r.window.buf)) >= need
}

func (r *reader) read() (frame, error) {
	if r.buffered() {
		return r.window.next(nil, 0, r.at) // no need for the file
	}
	f, err := r.part.store.files.acquire(r.seg)
	if err != nil {
		return frame{}, err
	}
	defer r.part.store.files.release(f)
	size := r.seg.bytes.Load()
	if size < 0 {
		info, err := f.Stat()
		if err != nil {
			return frame{}, err
		}
		size = info.Size()
	}
	return r.window.next(f, size, r.at)
}

// locate positions the reader at or before the frame of r.want.
func (r *reader) locate() error {
	if err := r.part.Load(); err != nil {
		return err
	}
	r.generation = r.part.generation.Load()
	s := r.part.segmentOf(r.want)
	if s == nil {
		return &fileio.CorruptionError{Path: r.part.dir, Err: errGone}
	}
	entries, err := r.part.indexOf(s)
	if err != nil {
		return err
	}
	if len(entries) == 0 {
		return s.damage(0, errGone)
	}
	e := lastBefore(entries, func(e indexEntry) bool { return e.offset <= r.want })
	r.seg, r.at = s, e.offset
	r.window = frameWindow{seg: s, position: e.position, chunk: r.chunk, reuse: r.reuse, room: r.room}
	return nil
}

// Record is one change as stored. Data is valid until the next call of the reader that returned it.
type Record struct {
	Partition types.Partition
	Offset    types.Offset
	Index     types.Index
	Timestamp int64 // microseconds UTC
	Data      []byte
}

// recordOverhead is what a record counts beside its data towards maxBytes.
const recordOverhead = 16

// Read implements Log.Read.
func (p *Partition) Read(from types.Offset, maxBytes int) ([]Record, error) {
	if p.table.dropped.Load() {
		return nil, errDropped(p.id.Table)
	}
	end := p.End()
	if from > end {
		return nil, problem.New(problem.OutOfRange, "offset %d is beyond the end, which is %d", from, end)
	}
	if start := p.Start().Offset; from < start {
		return nil, errTrimmed(from, start)
	}
	return p.read(from, end, maxBytes)
}

func (p *Partition) read(from, end types.Offset, maxBytes int) ([]Record, error) {
	defer p.store.replacing.leave()
	if !p.store.replacing.enter() {
		return nil, ErrInstalling()
	}
	if records := p.takeRemainder(from); records != nil {
		n, _ := fitting(records, 0, maxBytes)
		return p.cut(records, n), nil
	}
	var records []Record
	r := newReader(p, from, min(max(maxBytes, 0)+indexInterval, ScanChunk))
	if p.refers.Load() {
		r.chunk = min(r.chunk, pointChunk)
	}
	defer r.releaseBatches()
	size := 0
	for size == 0 || size < maxBytes {
		if size >= maxBytes/2 && size > 0 && !r.buffered() {
			break // another chunk of the file, of which little would fit
		}
		f, ok, err := r.next(end)
		if err != nil {
			return nil, p.readError(err)
		}
		if !ok {
			break
		}
		n := len(records)
		if records, err = r.appendRecords(records, &f, from); err != nil {
			return nil, err
		}
		var added int
		if added, size = fitting(records[n:], size, maxBytes); n+added < len(records) {
			return p.cut(records, n+added), nil
		}
	}
	return records, nil
}

// fitting returns how many of the records fit into a read that already has size bytes, and its size
// with them.
func fitting(records []Record, size, maxBytes int) (n, total int) {
	for ; n < len(records) && (size == 0 || size+len(records[n].Data) <= maxBytes); n++ {
		size += len(records[n].Data) + recordOverhead
	}
	return n, size
}

// cut returns the first n records, and keeps the others if they come from a batch.
func (p *Partition) cut(records []Record, n int) []Record {
	if n < len(records) && p.refers.Load() {
		p.keepRemainder(records[n:])
	}
	return records[:n:n]
}

// readError replaces err if the table was dropped, because its files may be gone.
func (p *Partition) readError(err error) error {
	if p.table.dropped.Load() {
		return errDropped(p.id.Table)
	}
	return err
}

func errTrimmed(offset, start types.Offset) error {
	return problem.New(problem.Trimmed, "offset %d is no longer kept; the first one is %d", offset, start)
}

func errDropped(t types.TableID) error {
	return problem.New(problem.Trimmed, "table %d was dropped and its changes are gone", t)
}

// nextOf is next for the segments of one generation: a snapshot that was installed since may lack
// changes that were kept then.
func (r *reader) nextOf(generation uint64, end types.Offset) (frame, bool, error) {
	defer r.part.store.replacing.leave()
	if !r.part.store.replacing.enter() || r.part.generation.Load() != generation {
		return frame{}, false, ErrInstalling()
	}
	return r.next(end)
}

// Scan reads the records of one partition between two offsets. It is not safe for concurrent use.
type Scan struct {
	part    *Partition
	reader  *reader
	end     types.Offset
	records []Record
}

// Scan starts a Scan from offset from up to, but not including, end.
func (p *Partition) Scan(from, end types.Offset) *Scan {
	r := newReader(p, from, ScanChunk)
	r.reuse = true
	return &Scan{part: p, reader: r, end: end}
}

// Next returns the next records, in order, or none after the last one. It waits for records that
// are not readable yet. Its errors are those of Log.Read and Log.WaitEnd; a call after one tries the
// same records again. Data is valid until the next call: this is what makes a Scan several times as
// fast as Read.
func (s *Scan) Next(ctx context.Context) ([]Record, error) {
	for s.reader.want < s.end {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if s.part.table.dropped.Load() {
			return nil, errDropped(s.part.id.Table)
		}
		records, err := s.poll()
		if err != nil || len(records) > 0 {
			return records, err
		}
		if err := s.part.WaitEnd(ctx, s.reader.want); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// poll returns the records of the next frame, and of those after it that are in memory already.
func (s *Scan) poll() ([]Record, error) {
	s.records = s.records[:0]
	defer s.part.store.replacing.leave()
	if !s.part.store.replacing.enter() {
		return nil, ErrInstalling()
	}
	end := min(s.end, s.part.End())
	for len(s.records) == 0 || s.reader.buffered() {
		from, before := s.reader.want, len(s.records)
		f, ok, err := s.reader.next(end)
		if err == nil && !ok {
			break
		}
		if err == nil {
			s.records, err = s.reader.appendRecords(s.records, &f, from)
		}
		if err != nil { // the next call begins here again: nothing is skipped
			s.reader.want, s.reader.seg = from, nil
			if s.records = s.records[:before]; before > 0 {
				break
			}
			return nil, s.part.readError(err)
		}
	}
	for n := len(s.records); n > 0 && s.records[n-1].Offset >= s.end; n-- {
		s.records = s.records[:n-1]
	}
	return s.records, nil
}
