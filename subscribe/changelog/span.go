package changelog

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/matview"
)

// spanGate is the state of a Reader that treats each span as one entry.
type spanGate struct {
	state  *materializer.Materializer // nil: spans are ignored
	spans  []matview.Span             // of the pending changes
	held   []log.Record               // read, but their span had not ended
	before log.Position               // of the Reader while changes are held
}

// ReadWhole makes Fill and Poll wait for the end of a span before they return any of its changes. Their
// cursors then lie within an entry, like those of a transaction.
func (r *Reader) ReadWhole(state *materializer.Materializer) { r.gate.state = state }

// readThroughGate calls read, which sets r.Pending, unless changes are held.
func (r *Reader) readThroughGate(ctx context.Context, read func() error) error {
	if r.gate.state == nil {
		return read()
	}
	r.gate.before = r.Position()
	if len(r.gate.held) > 0 {
		read = func() error { return r.release(ctx) }
	}
	if err := read(); err != nil {
		return err
	}
	return r.findSpans()
}

// release waits until the log has the end of the held span.
func (r *Reader) release(ctx context.Context) error {
	end, err := r.gate.state.Readiness().NextWhole(ctx, r.table.ID, r.endOf(r.gate.held[0].Index))
	if err == nil {
		err = r.log.Wait(ctx, end)
	}
	if err == nil {
		r.Pending, r.gate.held = r.gate.held, nil
	}
	return err
}

// findSpans lists the spans of the pending changes, and holds the changes of one that has not ended.
func (r *Reader) findSpans() (err error) {
	if !r.table.IsMaterialized() && !r.gate.state.Readiness().HasSpans(r.table) {
		return nil
	}
	g, span, applied := &r.gate, matview.Span{}, r.log.Position().Part(r.group).Index
	g.spans = g.spans[:0]
	for i := range r.Pending {
		index := r.Pending[i].Index
		if span.To < index {
			if span, err = g.state.Readiness().FirstSpan(r.table.ID, func(s matview.Span) bool { return s.To >= index }); err != nil {
				return err
			}
			g.spans = append(g.spans, span)
		}
		if span.To > applied && span.From <= index {
			r.Pending, g.held, g.before = r.Pending[:i], r.Pending[i:], g.before.Max(r.endOf(span.From-1))
			break
		}
	}
	return nil
}

// commitEntry returns the entry that completes the last change taken.
func (r *Reader) commitEntry() log.Index {
	if i := slices.IndexFunc(r.gate.spans, func(s matview.Span) bool { return s.From <= r.entry && r.entry <= s.To }); i >= 0 {
		return r.gate.spans[i].To
	}
	return r.entry
}

// hasTakenUpTo reports whether no change remains up to an entry, which is not before that of the last one.
func (r *Reader) hasTakenUpTo(entry log.Index) bool {
	if len(r.Pending) > 0 {
		return r.Pending[0].Index > entry
	}
	if entry == r.entry {
		return true
	}
	taken, err := r.log.TableEnds(r.table, r.endOf(r.entry))
	all, failed := r.log.TableEnds(r.table, r.endOf(entry))
	return err == nil && failed == nil && slices.Equal(taken, all)
}

func (r *Reader) endOf(entry log.Index) log.Position {
	return log.PositionOf(log.Part{Group: r.group, Index: entry})
}
