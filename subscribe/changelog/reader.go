package changelog

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// ReadBytes is the number of bytes of changes to read at once if no subscriber's budget applies.
const ReadBytes = 256 << 10

// Reader reads the changes of a table and computes the cursor after each one. It reads whole
// log entries, so it can identify the last change of an entry. It holds only the changes that have
// been read but not yet taken.
type Reader struct {
	Pending []log.Record // whole entries, not yet taken

	log   *Log
	table *catalog.Table
	tail  *log.Tail
	files *archive.Tail // replaces tail; see Poll
	group log.GroupID   // group of the table
	entry log.Index     // entry of the last change taken
	seen  uint32        // number of changes taken from that entry
	gate  spanGate
}

// LoggedChanges returns a reader of the changes of t after a position that the log still has.
func (l *Log) LoggedChanges(t *catalog.Table, from log.Position) (r *Reader, err error) {
	r = &Reader{log: l, table: t, group: l.TableGroup(t.ID)}
	if p := from.Part(r.group); p.Seen > 0 {
		r.entry, r.seen = p.Index, p.Seen
	}
	r.tail, err = l.Tail(t.ID, t.Partitions, from)
	return r, err
}

// Changes is like LoggedChanges, but may start in the archive. Its reader does not support Fill.
func (l *Log) Changes(t *catalog.Table, from log.Position) (*Reader, error) {
	r, err := l.LoggedChanges(t, from)
	if l.mayBeArchived(t, err) {
		r.tail = nil
		r.files, err = l.Archive.Tail(t.ID, from)
	}
	return r, err
}

// Fill waits for changes. It must be called only when none is pending.
func (r *Reader) Fill(ctx context.Context, maxBytes int) error {
	r.Pending = nil // free the records, because the wait may be long
	return r.readThroughGate(ctx, func() (err error) {
		r.Pending, err = r.tail.Next(ctx, maxBytes)
		return err
	})
}

// Poll is like Fill, but does not wait, and moves between the log and the data files as needed. It
// may read nothing although there are more changes.
func (r *Reader) Poll(ctx context.Context, maxBytes int) error {
	return r.readThroughGate(ctx, func() error { return r.poll(ctx, maxBytes) })
}

func (r *Reader) poll(ctx context.Context, maxBytes int) (err error) {
	if r.files == nil {
		if r.Pending, err = r.tail.Poll(maxBytes); !r.log.mayBeArchived(r.table, err) {
			return err
		}
	} else if !r.files.Done() {
		r.Pending, err = r.files.Poll(ctx, maxBytes)
		return err
	}
	next, err := r.log.Changes(r.table, r.Position())
	if err == nil {
		r.Close()
		next.gate = r.gate
		*r = *next
	}
	return err
}

// IsInFiles reports whether r reads data files instead of the log.
func (r *Reader) IsInFiles() bool { return r.files != nil }

// Take removes and returns the oldest pending change.
func (r *Reader) Take() log.Record {
	record := r.Pending[0]
	r.Pending = r.Pending[1:]
	if record.Index != r.entry {
		r.entry, r.seen = record.Index, 0
	}
	r.seen++
	return record
}

// Cursor returns the position after the last change taken. For the last change of an entry or a span,
// this is its end.
func (r *Reader) Cursor() log.Position { return log.PositionOf(r.Part()) }

// Part returns the cursor's part for the table's group.
func (r *Reader) Part() log.Part {
	if commit := r.commitEntry(); r.hasTakenUpTo(commit) {
		return log.Part{Group: r.group, Index: commit}
	}
	return log.Part{Group: r.group, Index: r.entry, Seen: r.seen}
}

// Position returns the position up to which all changes have been taken. It is valid only while no
// change is pending.
func (r *Reader) Position() log.Position {
	if len(r.gate.held) > 0 {
		return r.gate.before
	}
	if r.files != nil {
		return r.files.Position()
	}
	return r.tail.Position()
}

// Close releases the reader.
func (r *Reader) Close() {
	if r.tail != nil {
		r.tail.Close()
	}
	r.Pending = nil
}

// FirstChange returns the first kept change of t after a position, or nil.
func (l *Log) FirstChange(ctx context.Context, t *catalog.Table, from log.Position) (*row.Change, error) {
	found, err := l.find(ctx, t, from, func(r *log.Record) bool { return r.Data != nil })
	if found == nil {
		return nil, err
	}
	c, err := row.DecodeChange(*found)
	return &c, err
}

// HasOnlyInserts reports whether all changes of t after a position are known to be inserts.
func (l *Log) HasOnlyInserts(ctx context.Context, t *catalog.Table, from log.Position) (bool, error) {
	other, err := l.find(ctx, t, from, func(r *log.Record) bool {
		var c row.Change
		return c.Decode(r) != nil || c.Op != row.Inserted // a purged change has no data
	})
	return other == nil && err == nil, err
}

// find returns the first wanted record of t after a position, from the log or the archive, or nil.
func (l *Log) find(ctx context.Context, t *catalog.Table, from log.Position, wanted func(*log.Record) bool) (*log.Record, error) {
	reader, err := l.Changes(t, from)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	for end := log.PositionOf(l.Position().Part(reader.group)); !reader.Position().Covers(end); {
		if err := reader.poll(ctx, ReadBytes); err != nil {
			return nil, err
		}
		for i := range reader.Pending {
			if wanted(&reader.Pending[i]) {
				return &reader.Pending[i], nil
			}
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	return nil, nil
}

// EachChange calls f for each change of t after a position, until f returns false.
func (l *Log) EachChange(t *catalog.Table, from log.Position, f func(row.Change) bool) error {
	tail, err := l.Tail(t.ID, t.Partitions, from)
	if err != nil {
		return err
	}
	defer tail.Close()
	for {
		records, err := tail.Poll(ReadBytes)
		if err != nil || len(records) == 0 {
			return err
		}
		for _, record := range records {
			if c, err := row.DecodeChange(record); err != nil || !f(c) {
				return err
			}
		}
	}
}

// ReadUpTo calls f for about maxBytes of the next changes of tail, and reports whether it has read all
// of those up to the entry last, which the log must have reached.
func ReadUpTo(tail *log.Tail, last log.Index, maxBytes int, f func(row.Change) error) (done bool, err error) {
	records, err := tail.Poll(maxBytes)
	if err != nil {
		return false, err
	}
	for _, record := range records {
		if record.Index > last {
			break
		}
		c, err := row.DecodeChange(record)
		if err == nil {
			err = f(c)
		}
		if err != nil {
			return false, err
		}
	}
	return len(records) == 0 || records[len(records)-1].Index >= last, nil
}

// ChangedSince reports whether a row for which concerns is true may have been written or removed
// after a position.
func (l *Log) ChangedSince(t *catalog.Table, from log.Position, concerns func(row.Row) bool) bool {
	changed := false
	err := l.EachChange(t, from, func(c row.Change) bool {
		changed = Touches(t, c, concerns)
		return !changed
	})
	return changed || err != nil // the log may have been trimmed
}

// Touches reports whether a change may have written or removed a row for which concerns is true.
func Touches(t *catalog.Table, c row.Change, concerns func(row.Row) bool) bool {
	return slices.ContainsFunc([][]byte{c.Old, c.New}, func(raw []byte) bool {
		if raw == nil {
			return false
		}
		row, err := t.DecodeRow(raw)
		return err != nil || concerns(row)
	})
}
