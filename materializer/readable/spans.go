package readable

import (
	"context"
	"slices"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/matview"
)

// HasSpans reports whether t records spans as a view, or has one of a large transaction.
func (r *Tracker) HasSpans(t *catalog.Table) bool {
	return t.HasSpans() || r.state.Spans(t.ID).Has(t.ID)
}

// FirstSpan is matview.Spans.First for any table.
func (r *Tracker) FirstSpan(id log.TableID, matches func(matview.Span) bool) (matview.Span, error) {
	if t := r.state.Catalog().TableByID(id); t == nil || !t.HasSpans() {
		return r.state.Spans(id).First(id, matches), nil
	}
	backend, err := r.state.Backend(id)
	if err != nil {
		return matview.Span{}, err
	}
	return matview.Spans{Store: apply.NewOrdered(backend, statekey.Feature(id, 0))}.First(matches)
}

// spanAt returns the span within which a position lies, if there is one.
func (r *Tracker) spanAt(id log.TableID, at log.Position) (_ matview.Span, within bool, _ error) {
	if t := r.state.Catalog().StoredTable(id); t == nil || !r.HasSpans(t) {
		return matview.Span{}, false, nil
	}
	p := at.Part(r.state.Group(id))
	s, err := r.FirstSpan(id, func(s matview.Span) bool { return s.To > p.Index || s.To == p.Index && p.Seen > 0 })
	return s, err == nil && s.From <= p.Index, err
}

func (r *Tracker) entryOf(id log.TableID, index log.Index) log.Position {
	return log.PositionOf(log.Part{Group: r.state.Group(id), Index: index})
}

// WasWhole reports whether a position that this node has applied lies outside the spans of a table.
// It is false while the state cannot be read.
func (r *Tracker) WasWhole(id log.TableID, at log.Position) bool {
	_, within, err := r.spanAt(id, at)
	return err == nil && !within
}

// LastWhole returns at, or the position before the span within which it lies.
func (r *Tracker) LastWhole(id log.TableID, at log.Position) (log.Position, error) {
	s, within, err := r.spanAt(id, at)
	if within {
		at = r.entryOf(id, s.From-1).WithTag(at.Tag())
	}
	return at, err
}

// Committed returns the position up to which a View at another position shows the changes of a table.
// Unlike LastWhole, it ignores the spans of views, and keeps the parts of other groups.
func (r *Tracker) Committed(id log.TableID, at log.Position) log.Position {
	if !r.state.Spans(id).Has(id) {
		return at
	}
	s, within, _ := r.spanAt(id, at) // it reads only memory
	if !within {
		return at
	}
	group := r.state.Group(id)
	others := slices.DeleteFunc(slices.Clone(at.Parts()), func(p log.Part) bool { return p.Group == group })
	return r.entryOf(id, s.From-1).Max(log.PositionOf(others...)).WithTag(at.Tag())
}

// NextWhole returns at, or waits for the end of the span within which it lies and returns that. It fails
// if the group of the table has left this node, whose log would then never reach the result.
func (r *Tracker) NextWhole(ctx context.Context, id log.TableID, at log.Position) (log.Position, error) {
	for {
		changed := r.ViewChanged(id)
		if err := r.state.Require(id); err != nil {
			return at, err
		}
		switch s, within, err := r.spanAt(id, at); {
		case !within:
			return at, err
		case !s.IsOpen():
			return r.entryOf(id, s.To), nil
		}
		if err := r.AwaitChange(ctx, id, changed); err != nil {
			return at, err
		}
	}
}

// AwaitChange waits until a view may have advanced. changed is from ViewChanged.
func (r *Tracker) AwaitChange(ctx context.Context, id log.TableID, changed <-chan struct{}) error {
	if p := r.ViewFailure(r.state.Catalog().TableByID(id)); p != nil {
		return p
	}
	select {
	case <-changed:
	case <-time.After(time.Second):
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// AwaitCommit waits for the end of the open span of a table, if it has one.
func (r *Tracker) AwaitCommit(ctx context.Context, id log.TableID) (err error) {
	if o := r.state.Spans(id).OpenOf(id); o != nil {
		_, err = r.NextWhole(ctx, id, r.entryOf(id, o.From))
	}
	return err
}

// AwaitRedefinition is like AwaitCommit, but waits only while View.IsRedefining holds.
func (r *Tracker) AwaitRedefinition(ctx context.Context, id log.TableID) error {
	if !r.state.Spans(id).Redefines(id) {
		return nil
	}
	return r.AwaitCommit(ctx, id)
}

// IsCommitting reports whether a large transaction has an open span in a table.
func (r *Tracker) IsCommitting(id log.TableID) bool { return r.state.Spans(id).OpenOf(id) != nil }
