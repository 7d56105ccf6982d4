package link

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	defaultLinger     = 5 * time.Millisecond
	defaultBufferSize = 256 << 10
)

var (
	// ErrAborted is the cause of a WriterError after Writer.Abort.
	ErrAborted = errors.New("link: the writer was aborted")
	// ErrWriterClosed is returned by Writer.Append after Close.
	ErrWriterClosed = errors.New("link: the writer is closed")
)

// WriterError reports that a Writer has stopped. Its first Stored rows are stored. The next
// Uncertain rows were sent without a conclusive answer, and may be stored. No later row is.
type WriterError struct {
	Stored, Uncertain int64
	Err               error // an *Error if the server has refused the next row
}

func (e *WriterError) Error() string {
	if e.Uncertain > 0 {
		return fmt.Sprintf("link: the writer stopped (rows stored: %d, and possibly %d more): %v", e.Stored, e.Uncertain, e.Err)
	}
	return fmt.Sprintf("link: the writer stopped (rows stored: %d): %v", e.Stored, e.Err)
}

func (e *WriterError) Unwrap() error { return e.Err }

// Writer inserts rows in order and exactly once, without waiting for each reply. The writers of one
// client and table share their requests. After a failure, Append, Flush and Close return the same
// *WriterError. Rows are lost if the program exits before Flush or Close has returned.
//
// The rows of one request commit together, so subscribers receive them in order only within each
// partition.
//
// A Writer is safe for concurrent use.
type Writer struct {
	batcher    *batcher
	linger     time.Duration
	bufferSize int
	events     *eventStream // nil unless it belongs to an EventTable

	// batcher.mu guards the following fields.
	appended, stored int64
	sent             int64 // rows in the current request
	buffered         int   // bytes of the rows that are not stored yet
	position         string
	closed           bool
	err              error
	changed          chan struct{} // closed when stored or err changes; nil: nobody waits
}

// Writer returns a Writer for the table. Its options are Linger and BufferSize. It belongs to the
// client's current user, and fails with ErrUserChanged for any other.
func (t *Table) Writer(options ...Option) (*Writer, error) {
	s, err := t.client.settingsFor(forWriter, options)
	if err != nil {
		return nil, err
	}
	path := t.path(s) + "?mode=insert"
	b, _ := s.session.batchers.LoadOrStore(path, newBatcher(t.client, s, path))
	return &Writer{batcher: b.(*batcher), linger: s.linger, bufferSize: s.bufferSize}, nil
}

// Append adds one row, a value as in Table.Insert, and does not retain it. It waits only while the
// buffer is full. If it returns an error, the row was not added.
func (w *Writer) Append(ctx context.Context, row any) error {
	text, err := encode(row)
	if err != nil {
		return fmt.Errorf("link: append a row: %w", err)
	}
	if text[0] != '{' {
		return fmt.Errorf("link: append a row: a %T is not encoded as an object", row)
	}
	if err := w.events.check(ctx); err != nil {
		return err
	}
	b := w.batcher
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := w.waitLocked(ctx, func() bool { return w.closed || w.buffered < w.bufferSize }); err != nil {
		return err
	}
	if w.closed {
		return ErrWriterClosed
	}
	if w.events != nil {
		text = w.events.row(text, w.appended)
	}
	w.appended++
	w.buffered += len(text)
	b.addLocked(w, text)
	return nil
}

// Flush waits until the rows that were appended before the call are stored. If ctx ends first, they
// are still sent.
func (w *Writer) Flush(ctx context.Context) error {
	w.batcher.mu.Lock()
	defer w.batcher.mu.Unlock()
	appended := w.appended
	return w.waitLocked(ctx, func() bool { return w.stored >= appended })
}

// Close ends the writer and waits until its rows are stored. If ctx ends first, it aborts the writer.
func (w *Writer) Close(ctx context.Context) error {
	w.batcher.mu.Lock()
	defer w.batcher.mu.Unlock()
	w.closed = true
	if err := w.waitLocked(ctx, func() bool { return w.stored == w.appended }); err != nil {
		w.batcher.stopLocked(w, err)
	}
	return w.err
}

// Abort ends the writer and discards the rows that were not sent yet. It does nothing after Close
// has returned.
func (w *Writer) Abort() {
	w.batcher.mu.Lock()
	defer w.batcher.mu.Unlock()
	w.batcher.stopLocked(w, ErrAborted)
}

// Stored returns the number of rows that are known to be stored.
func (w *Writer) Stored() int64 {
	w.batcher.mu.Lock()
	defer w.batcher.mu.Unlock()
	return w.stored
}

// Position returns a position for AtLeast that includes the stored rows, or "" if there are none.
func (w *Writer) Position() string {
	w.batcher.mu.Lock()
	defer w.batcher.mu.Unlock()
	return w.position
}

// waitLocked waits until done reports true or the writer has stopped. Rows do not linger meanwhile.
func (w *Writer) waitLocked(ctx context.Context, done func() bool) error {
	for w.err == nil && !done() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if w.changed == nil {
			w.changed = make(chan struct{})
		}
		changed := w.changed
		if w.stored+w.sent < w.appended {
			w.batcher.sendByLocked(now())
		}
		w.batcher.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		w.batcher.mu.Lock()
	}
	return w.err
}

func (w *Writer) notifyLocked() {
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}
