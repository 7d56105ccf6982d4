package materializer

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
func (m *Materializer) HasSpans(t *catalog.Table) bool {
	return t.HasSpans() || m.spansOf(t.ID).Has(t.ID)
}

// FirstSpan is matview.Spans.First for any table.
func (m *Materializer) FirstSpan(id log.TableID, matches func(matview.Span) bool) (matview.Span, error) {
	if t := m.Catalog().TableByID(id); t == nil || !t.HasSpans() {
		return m.spansOf(id).First(id, matches), nil
	}
	backend, _, err := m.groupOf(log.Partition{Table: id}).now()
	if err != nil {
		return matview.Span{}, err
	}
	return matview.Spans{Store: apply.NewOrdered(backend, statekey.Feature(id, 0))}.First(matches)
}

// spanAt returns the span within which a position lies, if there is one.
func (m *Materializer) spanAt(id log.TableID, at log.Position) (_ matview.Span, within bool, _ error) {
	if t := m.Catalog().TableByID(id); t == nil || !m.HasSpans(t) {
		return matview.Span{}, false, nil
	}
	p := at.Part(m.groupOf(log.Partition{Table: id}).id)
	s, err := m.FirstSpan(id, func(s matview.Span) bool { return s.To > p.Index || s.To == p.Index && p.Seen > 0 })
	return s, err == nil && s.From <= p.Index, err
}

func (m *Materializer) entryOf(id log.TableID, index log.Index) log.Position {
	return log.PositionOf(log.Part{Group: m.groupOf(log.Partition{Table: id}).id, Index: index})
}

// WasWhole reports whether a position that this node has applied lies outside the spans of a table.
// It is false while the state cannot be read.
func (m *Materializer) WasWhole(id log.TableID, at log.Position) bool {
	_, within, err := m.spanAt(id, at)
	return err == nil && !within
}

// LastWhole returns at, or the position before the span within which it lies.
func (m *Materializer) LastWhole(id log.TableID, at log.Position) (log.Position, error) {
	s, within, err := m.spanAt(id, at)
	if within {
		at = m.entryOf(id, s.From-1).WithTag(at.Tag())
	}
	return at, err
}

// Committed returns the position up to which a View at another position shows the changes of a table.
// Unlike LastWhole, it ignores the spans of views, and keeps the parts of other groups.
func (m *Materializer) Committed(id log.TableID, at log.Position) log.Position {
	if !m.spansOf(id).Has(id) {
		return at
	}
	s, within, _ := m.spanAt(id, at) // it reads only memory
	if !within {
		return at
	}
	group := m.groupOf(log.Partition{Table: id}).id
	others := slices.DeleteFunc(slices.Clone(at.Parts()), func(p log.Part) bool { return p.Group == group })
	return m.entryOf(id, s.From-1).Max(log.PositionOf(others...)).WithTag(at.Tag())
}

// NextWhole returns at, or waits for the end of the span within which it lies and returns that.
func (m *Materializer) NextWhole(ctx context.Context, id log.TableID, at log.Position) (log.Position, error) {
	for {
		changed := m.ViewChanged(id)
		switch s, within, err := m.spanAt(id, at); {
		case !within:
			return at, err
		case !s.IsOpen():
			return m.entryOf(id, s.To), nil
		}
		if err := m.awaitChange(ctx, id, changed); err != nil {
			return at, err
		}
	}
}

// WholeView is like View, but waits until IsWhole holds for each of the tables.
func (m *Materializer) WholeView(ctx context.Context, tables ...log.TableID) (*View, error) {
	var changed <-chan struct{} // of the table watched, from before the snapshot
	for watched := -1; ; {
		v, err := m.View()
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(tables, func(id log.TableID) bool { return !v.IsWhole(id) })
		if i < 0 {
			return v, nil
		}
		if err = v.Close(); err == nil && i == watched {
			err = m.awaitChange(ctx, tables[i], changed)
		}
		if err != nil {
			return nil, err
		}
		watched, changed = i, m.ViewChanged(tables[i])
	}
}

// IsWhole reports whether the position of v lies outside the spans of a table.
func (v *View) IsWhole(id log.TableID) bool {
	t := v.catalog.TableByID(id)
	if t == nil || !t.IsMaterialized() || t.Derived.Active == nil {
		return !v.IsCommitting(id)
	}
	s, err := v.ViewStatus(t, t.Derived.Active)
	return err == nil && s.Whole()
}

// awaitChange waits until a view may have advanced. changed is from ViewChanged.
func (m *Materializer) awaitChange(ctx context.Context, id log.TableID, changed <-chan struct{}) error {
	if p := m.ViewFailure(m.Catalog().TableByID(id)); p != nil {
		return p
	}
	select {
	case <-changed:
	case <-time.After(time.Second):
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}
