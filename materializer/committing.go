package materializer

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/tablespan"
)

// A table is committing while a large transaction has an open span in it. A View then shows the rows and
// end offsets from before the span. If this node lacks these rows, reading them fails.

// committingError is the cause of that failure.
type committingError log.TableID

func (committingError) Error() string { return "materializer: the table has an open span" }

// IsCommittingError reports whether a read has failed because its table is committing.
func IsCommittingError(err error) bool {
	_, is := errors.AsType[committingError](err)
	return is
}

// RetryAfterCommit calls read, and again after the commit whenever IsCommittingError holds.
func (m *Materializer) RetryAfterCommit(ctx context.Context, read func() error) error {
	for {
		err := read()
		table, waits := errors.AsType[committingError](err)
		if !waits {
			return err
		}
		if err := cmp.Or(m.readiness.AwaitCommit(ctx, log.TableID(table)), context.Cause(ctx)); err != nil {
			return err
		}
	}
}

// VisibleEnd returns View.End for the newest state.
func (m *Materializer) VisibleEnd(p log.Partition) (log.Offset, error) {
	g := m.groupOf(p)
	for {
		spans := g.spans.Load()
		if end, ok := endBeforeSpan(spans, p); ok {
			return end, nil
		}
		if end, err := g.servedEnd(p); spans == g.spans.Load() {
			return end, err
		}
	}
}

func endBeforeSpan(s *tablespan.Set, p log.Partition) (_ log.Offset, ok bool) {
	if o := s.OpenOf(p.Table); o != nil && int(p.ID) < len(o.Ends) {
		return o.Ends[p.ID], true
	}
	return 0, false
}

// IsCommitting reports whether a large transaction has an open span in a table.
func (v *View) IsCommitting(id log.TableID) bool { return v.spansOf(id).OpenOf(id) != nil }

// IsRedefining reports whether a table is committing for a transaction whose definitions are already in
// the catalog. Its earlier rows must then not be taken from the log or from data files either.
func (v *View) IsRedefining(id log.TableID) bool { return v.spansOf(id).Redefines(id) }

// CommitTime returns a time that is the same for all changes of a table in the commit that has written one
// at a time. Their own timestamps differ in a large transaction.
func (v *View) CommitTime(id log.TableID, written int64) int64 {
	return min(written, v.spansOf(id).First(id, func(s matview.Span) bool { return s.Ended >= written }).Began)
}

func (v *View) spansOf(id log.TableID) *tablespan.Set {
	return v.groupOf(log.Partition{Table: id}).spans
}

// CheckReadable returns the error with which all reads of t fail, if any. See IsCommittingError.
func (v *View) CheckReadable(t *catalog.Table) error {
	_, err := v.groupOf(log.Partition{Table: t.ID}).rowsOf(t)
	return err
}

// rowsOf returns the state that has the visible rows, indexes and keys of t.
func (v *groupView) rowsOf(t *catalog.Table) (storage.Reader, error) {
	if v.physical || v.spans.OpenOf(t.ID) == nil {
		return v.snapshot, nil
	}
	if r := v.earlier.Rows(t.ID); r != nil {
		return r, nil
	}
	return nil, problem.New(problem.Overloaded, "a large transaction is being committed to %s", t.QualifiedName()).
		WithHint("try again").Because(committingError(t.ID))
}

// Physical returns the same state with the rows and end offsets that are stored, even within a span. It
// matches the log up to its position. Closing it closes v.
func (v *View) Physical() *View {
	p := &View{catalog: v.catalog, groups: make([]*groupView, len(v.groups)), base: v}
	for i, g := range v.groups {
		p.groups[i] = new(*g)
		p.groups[i].physical = true
	}
	return p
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
			err = m.readiness.AwaitChange(ctx, tables[i], changed)
		}
		if err != nil {
			return nil, err
		}
		watched, changed = i, m.readiness.ViewChanged(tables[i])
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
