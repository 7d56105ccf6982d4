package shared

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/subscribe/watch"
)

// startSelection replaces the tail, which is at the end of the log, by the changes that satisfy the simple
// conditions of the query. The changes of other rows then cost the result nothing, and it reads a large
// entry only in its turn.
func (r *liveResult) startSelection(ctx context.Context) (err error) {
	r.selection, err = r.options.Watches.Select(ctx, r.query.Candidates(), r.readTo)
	r.closeTail()
	r.dense = false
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

// startSkim reports whether the next changes come from a pass over the log that others share.
func (r *liveResult) startSkim() bool {
	if r.skim == nil && !r.dense && len(r.query.Limits) > 0 {
		r.skim = r.options.Watches.Skim(r.options.Materializer, r.query.Candidates(), r.at)
	}
	return r.skim != nil
}

// readSkim is read for a result that has a Skim.
func (r *liveResult) readSkim(ctx context.Context) error {
	if err := r.skim.Wait(ctx); err != nil {
		return err
	}
	for _, c := range r.skim.Changes {
		r.unapplied = append(r.unapplied, c.Record)
	}
	r.readTo, r.dense, r.skim = r.skim.Reached, r.skim.Dense, nil
	return nil
}
