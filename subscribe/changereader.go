package subscribe

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
)

// tail is the part of *log.Tail that a changeReader uses.
type tail interface {
	Next(ctx context.Context, maxBytes int) ([]log.Record, error)
	Poll(maxBytes int) ([]log.Record, error)
	Position() log.Position
	Close()
}

// changeReader reads the changes of a table and computes the cursor after each one. It reads whole
// log entries, so it can identify the last change of an entry. It holds only the changes that have
// been read but not yet taken.
type changeReader struct {
	tail    tail
	files   *archive.Tail // replaces tail; see Registry.pollChanges
	group   log.GroupID   // group of the table
	pending []log.Record  // whole entries, not yet taken
	entry   log.Index     // entry of the last change taken
	seen    uint32        // number of changes taken from that entry
}

// newChangeReader returns a reader of t that starts after from. group is the table's Raft group.
func newChangeReader(t tail, group log.GroupID, from log.Position) *changeReader {
	r := &changeReader{tail: t, group: group}
	if p := from.Part(group); p.Seen > 0 {
		r.entry, r.seen = p.Index, p.Seen
	}
	return r
}

// fill waits for changes. It must be called only when none is pending.
func (r *changeReader) fill(ctx context.Context, maxBytes int) error {
	r.pending = nil // free the records, because the wait may be long
	var err error
	r.pending, err = r.tail.Next(ctx, maxBytes)
	return err
}

// poll is like fill, but does not wait.
func (r *changeReader) poll(maxBytes int) error {
	r.pending = nil
	var err error
	r.pending, err = r.tail.Poll(maxBytes)
	return err
}

// take removes and returns the oldest pending change.
func (r *changeReader) take() log.Record {
	record := r.pending[0]
	r.pending = r.pending[1:]
	if record.Index != r.entry {
		r.entry, r.seen = record.Index, 0
	}
	r.seen++
	return record
}

// cursor returns the position after the last change taken. For the last change of an entry, this is
// the end of the entry.
func (r *changeReader) cursor() log.Position { return log.PositionOf(r.part()) }

// part returns the cursor's part for the table's group.
func (r *changeReader) part() log.Part {
	if len(r.pending) > 0 && r.pending[0].Index == r.entry {
		return log.Part{Group: r.group, Index: r.entry, Seen: r.seen}
	}
	return log.Part{Group: r.group, Index: r.entry}
}

// position returns the position up to which all changes have been taken. It is valid only while no
// change is pending.
func (r *changeReader) position() log.Position {
	if r.files != nil {
		return r.files.Position()
	}
	return r.tail.Position()
}

func (r *changeReader) close() {
	if r.tail != nil {
		r.tail.Close()
	}
	r.pending = nil
}
