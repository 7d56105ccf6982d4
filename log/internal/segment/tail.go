package segment

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/types"
)

// Tail reads the partitions of one table as one stream in the order (index, partition, offset). It
// is not safe for concurrent use.
type Tail struct {
	store    *Store
	group    types.GroupID
	table    *table
	cursors  []cursor
	position types.Position
	skip     uint32 // changes of the first entry that the start position had seen
	skipAt   types.Index
	records  []Record
	closed   bool
}

// cursor is a Tail's place in one partition.
type cursor struct {
	reader *reader
	head   frame // the next frame, if has
	has    bool
}

// Tail starts a Tail of the partitions 0 to partitions-1 of a table after from, which must be applied.
func (s *Store) Tail(group types.GroupID, id types.TableID, partitions int, from types.Position) (*Tail, error) {
	part := from.Part(group)
	t := &Tail{store: s, group: group, table: s.table(id), position: types.PositionOf(part), skip: part.Seen, skipAt: part.Index}
	if t.table.dropped.Load() {
		return nil, errDropped(id)
	}
	for n := range partitions {
		p, err := s.Partition(types.Partition{Table: id, ID: types.PartitionID(n)})
		if err != nil {
			return nil, err
		}
		first, err := p.firstAfter(part)
		// The start that counts is the one after the search: it may have moved meanwhile.
		if start := p.start.Load(); start.Index > part.Index || start.Index == part.Index && part.Seen > 0 {
			return nil, problem.New(problem.Trimmed, "the changes after %s are no longer kept", from)
		}
		if err != nil {
			return nil, p.readError(err)
		}
		t.cursors = append(t.cursors, cursor{reader: newReader(p, first, ScanChunk)})
	}
	return t, nil
}

// Next waits for changes and returns those of one or more whole entries (minus what the start
// position had seen), about maxBytes at most but at least one entry. Its error is ctx's, or tells
// that the table or the log has ended, or, as Trimmed, that retention has removed what is to come
// next.
func (t *Tail) Next(ctx context.Context, maxBytes int) ([]Record, error) {
	for {
		records, err := t.Poll(maxBytes)
		if err != nil || len(records) > 0 {
			return records, err
		}
		t.releaseBuffers()
		if err := t.wait(ctx); err != nil {
			t.skipOthers()
			return nil, err
		}
	}
}

// releaseBuffers frees the buffers that the tail has read with: thousands of tails may wait at a
// time.
func (t *Tail) releaseBuffers() {
	t.records = nil
	for i := range t.cursors {
		t.cursors[i].reader.releaseBatches()
		// an empty one keeps its array alive too
		if w := &t.cursors[i].reader.window; w.buf != nil {
			w.buf = append([]byte(nil), w.buf...)
		}
	}
}

// wait returns when the table may have changes beyond the tail's position.
func (t *Tail) wait(ctx context.Context) error {
	return t.store.await(ctx, &t.table.grown, t.table, func() bool { return t.grown() && t.store.Readable() })
}

// grown reports whether Poll may find something.
func (t *Tail) grown() bool {
	applied := t.store.Applied()
	for i := range t.cursors {
		c := &t.cursors[i]
		if c.has && c.head.index <= applied || c.reader.part.End() > c.reader.want {
			return true
		}
	}
	return false
}

// skipOthers moves the position over entries that left the table alone.
func (t *Tail) skipOthers() {
	applied := t.store.Applied()
	if !t.grown() {
		t.moveTo(applied)
	}
}

// Poll is Next without waiting. If there are no changes after the tail's position, that position
// advances to the applied index. While a snapshot is being installed, Poll returns nothing, and the
// tail continues after the snapshot.
func (t *Tail) Poll(maxBytes int) ([]Record, error) {
	if t.closed {
		return nil, errors.New("log: tail is closed")
	}
	t.records = t.records[:0]
	defer t.store.replacing.leave()
	if !t.store.replacing.enter() {
		return nil, nil
	}
	// before the ends: whatever it covers is below them
	applied := t.store.Applied()
	last, size := types.Index(0), 0
	for {
		c, err := t.least()
		if err != nil {
			return nil, err
		}
		if c == nil || c.head.index > applied {
			t.moveTo(applied)
			return t.records, nil
		}
		if size > 0 && c.head.index != last && size+len(c.head.records) > maxBytes {
			t.moveTo(last)
			return t.records, nil
		}
		last = c.head.index
		if size, err = t.takeFrame(c, size); err != nil {
			return nil, err
		}
	}
}

// least returns the cursor whose head comes next, or nil if there is none.
func (t *Tail) least() (*cursor, error) {
	var best *cursor
	for i := range t.cursors {
		c := &t.cursors[i]
		if !c.has {
			p, end := c.reader.part, c.reader.part.End()
			if c.reader.want == 0 { // the tail may be older than a call of beginAt
				if start := p.Start(); start.Index == 0 {
					c.reader.want = start.Offset
				}
			}
			var err error
			if c.head, c.has, err = c.reader.next(end); err != nil {
				return nil, p.readError(err)
			}
		}
		if c.has && (best == nil || c.head.index < best.head.index) {
			best = c
		}
	}
	return best, nil
}

// takeFrame moves c's head to the records and returns the new size.
func (t *Tail) takeFrame(c *cursor, size int) (int, error) {
	from := c.head.base
	if t.skip > 0 && c.head.index == t.skipAt {
		seen := min(t.skip, c.head.count)
		from += types.Offset(seen)
		t.skip -= seen
	}
	n := len(t.records)
	records, err := c.reader.appendRecords(t.records, &c.head, from)
	if err != nil {
		return 0, c.reader.part.readError(err)
	}
	t.records = records
	for _, r := range records[n:] {
		size += len(r.Data) + recordOverhead
	}
	c.has, c.head = false, frame{}
	return size, nil
}

// moveTo sets the position to all of the entry at i.
func (t *Tail) moveTo(i types.Index) {
	if p := types.PositionOf(types.Part{Group: t.group, Index: i}); p.Covers(t.position) {
		t.position = p
	}
}

// Position returns how far the tail has read. Entries that left the table alone count, so it moves
// even when Next finds nothing.
func (t *Tail) Position() types.Position { return t.position }

// Close ends the tail.
func (t *Tail) Close() { t.closed, t.cursors, t.records = true, nil, nil }

// FirstOffsets returns the offset at which a new Tail starts in each partition, and closes it.
func FirstOffsets(t *Tail) ([]types.Offset, error) {
	defer t.Close()
	ends := make([]types.Offset, len(t.cursors))
	for i := range t.cursors {
		r := t.cursors[i].reader
		for ends[i] = r.want; t.skip > 0; { // the position lies within an entry
			f, ok, err := r.next(r.part.End())
			if err != nil {
				return nil, r.part.readError(err)
			}
			if !ok || f.index != t.skipAt {
				break
			}
			seen := min(t.skip, f.count)
			ends[i] = f.base + types.Offset(seen)
			t.skip -= seen
		}
	}
	return ends, nil
}
