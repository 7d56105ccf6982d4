package shared

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/subscribe/watch"
)

// startSelection replaces the tail, which is at the end of the log, by the changes that satisfy the simple
// conditions of the query. The changes of other rows then cost the result nothing.
func (r *liveResult) startSelection(ctx context.Context) (err error) {
	r.selection, err = r.options.Watches.Select(ctx, r.query.Candidates(), r.readTo)
	r.tail.Close()
	r.tail = nil
	return err
}

// readSelection is read for a result that has a selection.
func (r *liveResult) readSelection(ctx context.Context) (err error) {
	for {
		if r.unapplied, err = r.selection.Poll(ctx); errors.Is(err, watch.ErrLost) {
			r.stopSelection()
			return r.read(ctx)
		}
		switch r.readTo = r.selection.Position(); {
		case err != nil || len(r.unapplied) > 0 || !r.at.Covers(r.readTo):
			return err
		case r.torn:
			return r.awaitSpan(ctx)
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}
		r.selection.Wait(ctx) // the position may have moved even if ctx has ended
	}
}

func (r *liveResult) stopSelection() {
	if r.selection != nil {
		r.selection.Close()
		r.selection = nil
	}
}
