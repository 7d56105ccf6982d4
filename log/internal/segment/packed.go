package segment

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"weak"

	"kalamlog.dev/kalam/log/internal/spool"
	"kalamlog.dev/kalam/log/internal/types"
)

// Writers may pack many records into one batch, which the log keeps as it is: readers of
// batches get the same bytes. A table that takes batches has partitions of its own for them, from
// FirstBatches on. What its other partitions hold of them are references:
//
//	| partition of the batch u16 | its first offset u64 |
//
// A reader of those gets the records of the batch one by one, as the Fold unpacks them. So a batch
// is stored once, and may be referred to long after it was appended: the records of a transaction
// become readable when it commits.

const referenceSize = 10

func appendReference(dst []byte, b types.BatchAt) []byte {
	dst = binary.LittleEndian.AppendUint16(dst, uint16(b.Partition))
	return binary.LittleEndian.AppendUint64(dst, uint64(b.Offset))
}

// AppendBatch implements types.Appender.
func (a *Appender) AppendBatch(id types.Partition, count uint32, batch []byte) types.Offset {
	return a.appendPacked(id, count, batch)
}

// AppendUnpacked implements types.Appender.
func (a *Appender) AppendUnpacked(id types.Partition, b types.BatchAt) types.Offset {
	var reference [referenceSize]byte
	return a.appendPacked(id, b.Count, appendReference(reference[:0], b))
}

// appendPacked appends a frame of its own: at its place in a spool, if it has one that fits.
func (a *Appender) appendPacked(id types.Partition, count uint32, body []byte) types.Offset {
	p := a.pending(id)
	if p == nil {
		return 0
	}
	if p.start >= 0 {
		a.seal(p)
	}
	p.current = frame{base: p.next, count: count, index: a.index, timestamp: a.timestamp, packed: true}
	a.changes++ // to apply it again takes no longer for more records
	p.next += types.Offset(count)
	if !a.appendPlaced(p, body) {
		p.start = len(p.buf)
		p.buf = append(append(p.buf, make([]byte, frameHeaderSize)...), body...)
		a.seal(p)
	}
	return p.current.base
}

// appendPlaced writes p's frame to the place of its batch. It reports false if the batch has none, or
// the partition does not go on there.
func (a *Appender) appendPlaced(p *pending, batch []byte) bool {
	i := slices.IndexFunc(a.places, func(at spool.Place) bool { return at.Holds(batch) })
	if i < 0 {
		return false
	}
	at := &a.places[i]
	a.places = a.places[i+1:]
	a.flush(p)
	if a.err != nil {
		return false
	}
	p.current.size = int64(frameHeaderSize + len(batch))
	a.store.writing.Lock()
	defer a.store.writing.Unlock()
	fits, err := p.part.appendAt(at, p.current)
	if err != nil {
		a.fail(fmt.Errorf("write partition %d of table %d: %w", p.part.id.ID, p.part.id.Table, err))
	}
	if !fits {
		at.Spool.Missed.Store(true)
		return false
	}
	a.written += int(p.current.size)
	return true
}

// appendRecords appends the records of f, which r has returned last, from offset from on to dst.
func (r *reader) appendRecords(dst []Record, f *frame, from types.Offset) ([]Record, error) {
	p := r.part.id
	switch {
	case !f.packed:
		dst, err := f.appendRecords(dst, p, from)
		if err != nil {
			err = r.seg.damage(r.window.position-f.size, err)
		}
		return dst, err
	case p.ID >= types.FirstBatches:
		return append(dst, Record{Partition: p, Offset: f.base, Index: f.index, Timestamp: f.timestamp, Data: f.records}), nil
	}
	if !r.part.refers.Load() {
		r.part.refers.Store(true)
	}
	batch, err := r.batchOf(f)
	if err != nil {
		r.releaseBatches() // a failed read leaves the window undefined
		return dst, err
	}
	changes, err := r.part.store.bounds.Unpack(p, batch)
	if err != nil || len(changes) != int(f.count) {
		return dst, r.seg.damage(r.window.position-f.size, fmt.Errorf("a batch of %d records has %d: %w", f.count, len(changes), cmp.Or(err, errFrame)))
	}
	dst = slices.Grow(dst, len(changes))
	for i, change := range changes {
		if offset := f.base + types.Offset(i); offset >= from {
			dst = append(dst, Record{Partition: p, Offset: offset, Index: f.index, Timestamp: f.timestamp, Data: change})
		}
	}
	return dst, nil
}

// batchRooms holds the buffers into which batches are read before they are unpacked.
var batchRooms = sync.Pool{New: func() any { return new([]byte) }}

// releaseBatches returns the buffer of batchOf to the pool.
func (r *reader) releaseBatches() {
	if r.batches != nil {
		room := r.batches.window.room
		batchRooms.Put(&room)
		r.batches = nil
	}
}

// batchOf reads the batch that f refers to, which is valid until the next call. It reads little
// beyond the batch, because the next reference is often to another partition.
func (r *reader) batchOf(f *frame) ([]byte, error) {
	if len(f.records) != referenceSize {
		return nil, r.seg.damage(r.window.position-f.size, errFrame)
	}
	id := types.Partition{Table: r.part.id.Table, ID: types.PartitionID(binary.LittleEndian.Uint16(f.records))}
	at := types.Offset(binary.LittleEndian.Uint64(f.records[2:]))
	if r.batches == nil || r.batches.part.id != id || r.batches.want != at {
		part, err := r.part.store.Partition(id)
		if err != nil {
			return nil, err
		}
		r.releaseBatches()
		room, _ := batchRooms.Get().(*[]byte)
		r.batches = newReader(part, at, pointChunk)
		r.batches.below, r.batches.reuse, r.batches.room = r.below, true, *room
	}
	batch, ok, err := r.batches.next(at + types.Offset(f.count))
	if err != nil {
		return nil, err
	}
	if !ok || !batch.packed || batch.base != at || batch.count != f.count {
		return nil, r.seg.damage(r.window.position-f.size, fmt.Errorf("%w: no batch of %d records at offset %d of partition %d", errFrame, f.count, at, id.ID))
	}
	return batch.records, nil
}

// remainder has the records of an unpacked batch that exceeded the limit of a read. Without it, a
// sequential reader would unpack a large batch once for each of its reads.
type remainder struct {
	generation uint64 // of the partition
	records    []Record
}

// keepRemainder offers records to the next read, until the garbage collector runs.
func (p *Partition) keepRemainder(records []Record) {
	p.remainder.Store(new(weak.Make(&remainder{p.generation.Load(), records})))
}

// takeRemainder returns the kept records if they begin at from. Only one caller gets them.
func (p *Partition) takeRemainder(from types.Offset) []Record {
	kept := p.remainder.Load()
	if kept == nil {
		return nil
	}
	r := kept.Value()
	if r == nil || r.records[0].Offset != from || r.generation != p.generation.Load() || !p.remainder.CompareAndSwap(kept, nil) {
		return nil
	}
	return r.records
}
