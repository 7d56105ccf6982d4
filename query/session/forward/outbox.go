package forward

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
)

// outputBytes is the size of the rows after which a frame is sent.
const outputBytes = 64 << 10

// outbox is the result.Sink of a guest. A short result is sent in the frame of its reply, so that the
// front has either all or nothing of it if the host fails.
type outbox struct {
	link    *link
	pending []output
	bytes   int
}

// Begin implements result.Sink.
func (o *outbox) Begin(columns []result.Column) error {
	o.pending = append(o.pending, output{Begin: &heading{slices.Clone(columns), columns != nil}})
	return nil
}

// Row implements result.Sink. It waits while the client is too far behind.
func (o *outbox) Row(values []datum.Value) error {
	if o.bytes >= outputBytes {
		if err := o.flush(); err != nil {
			return err
		}
	}
	if n := len(o.pending); n == 0 || o.pending[n-1].Rows == nil {
		o.pending = append(o.pending, output{Rows: new(rows)})
	}
	last := o.pending[len(o.pending)-1].Rows
	o.bytes -= len(last.Data)
	last.add(values)
	o.bytes += len(last.Data)
	return nil
}

// End implements result.Sink.
func (o *outbox) End(s result.Summary) error {
	o.pending = append(o.pending, output{End: summaryOf(s)})
	return nil
}

// notice sends a message at once, because it often reports progress.
func (o *outbox) notice(n call.Notice) {
	o.pending = append(o.pending, output{Notice: &n})
	_ = o.flush() // the end of the link cancels the statement
}

func (o *outbox) flush() error {
	f := &frame{Output: o.pending}
	o.pending, o.bytes = nil, 0
	if o.link.send(f) != nil {
		return errNoFront
	}
	return nil
}

// Suspend implements lock.Waiter.
func (o *outbox) Suspend(context.CancelCauseFunc) (resume func()) {
	_ = o.link.send(&frame{Waits: 1}) // the end of the link cancels the wait
	return func() { _ = o.link.send(&frame{Waits: -1}) }
}
