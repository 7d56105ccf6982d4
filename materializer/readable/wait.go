package readable

import (
	"context"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
)

// viewTimeout bounds how long a reader waits for one materialized view.
const viewTimeout = 30 * time.Second

// AwaitView waits until a materialized view or a queue includes all writes that this node has
// applied. It returns immediately for any other table.
func (r *Tracker) AwaitView(ctx context.Context, t *catalog.Table) error {
	if t.Derived == nil {
		return nil
	}
	err := (&viewWait{tracker: r, named: t, done: map[log.TableID]bool{}}).await(ctx, t.ID)
	if t.IsQueue() && problem.Is(err, problem.InvalidDefinition) {
		return nil // the jobs of a stopped queue remain valid
	}
	return err
}

// viewWait waits for a view and for the views that it reads. Errors name only the former, because
// the reader may not know the others.
type viewWait struct {
	tracker *Tracker
	named   *catalog.Table
	done    map[log.TableID]bool

	tables []log.TableID // the sources that are not views
}

func (w *viewWait) await(ctx context.Context, id log.TableID) error {
	for !w.done[id] {
		c := w.tracker.state.Catalog()
		t := c.TableByID(id)
		if t == nil || !t.IsMaterialized() && id != w.named.ID {
			w.tables = append(w.tables, id)
			return w.tracker.AwaitRedefinition(ctx, id)
		}
		if t.Derived.Active == nil {
			if err := w.awaitSuccessor(ctx, t); err != nil {
				return err
			}
			continue
		}
		ends := map[int][]log.Offset{}
		for i, in := range matview.Inputs(c, t, t.Derived.Active) {
			if in.Table == nil {
				continue
			}
			err := w.await(ctx, in.Table.ID)
			if err == nil && !in.Direct {
				ends[i], err = in.Table.Ends(w.tracker.state.VisibleEnd)
			}
			if err != nil {
				return err
			}
		}
		if err := w.awaitGeneration(ctx, t, ends); err != nil {
			return err
		}
	}
	return nil
}

// awaitSuccessor waits until a view that has replaced an earlier table of its own has an active generation, or is
// dropped. A view that has never had rows is not awaited.
func (w *viewWait) awaitSuccessor(ctx context.Context, t *catalog.Table) error {
	if t.Predecessor().Index == 0 {
		return errUnavailable(w.named, problem.UnknownTable, "is still being built")
	}
	var sources []log.TableID
	for _, s := range t.Sources() {
		sources = append(sources, s.Table)
	}
	return w.until(ctx, t.ID, sources, func() (bool, error) {
		now := w.tracker.state.Catalog().TableByID(t.ID)
		if now == nil || now.Derived.Active != nil {
			return true, nil
		}
		s, err := w.tracker.ViewStatus(now, now.Derived.Next)
		if err == nil && s.Stopped {
			err = errStopped(w.named, now)
		}
		return false, err
	})
}

// awaitGeneration waits until the active generation has published what it has received, including
// the changes before ends. It returns early if the generation is replaced.
func (w *viewWait) awaitGeneration(ctx context.Context, t *catalog.Table, ends map[int][]log.Offset) error {
	g, target := t.Derived.Active, int64(0)
	return w.until(ctx, t.ID, w.tables, func() (bool, error) {
		s, err := w.tracker.ViewStatus(t, g)
		if now := w.tracker.state.Catalog().TableByID(t.ID); err != nil || now == nil || now.Derived.Generation(g.Number) == nil {
			return true, err
		}
		if s.Stopped {
			return true, errStopped(w.named, t)
		}
		fed := true
		for i, offsets := range ends {
			fed = fed && s.Unfed(i, offsets) == 0
		}
		if fed && target == 0 {
			target = max(1, s.Received)
		}
		w.done[t.ID] = target > 0 && (s.Published >= target || w.lacksOnlySpans(t, &s)) && s.Whole()
		return w.done[t.ID], nil
	})
}

// until calls done after each change of a view. A large transaction of one of sources extends the timeout.
func (w *viewWait) until(ctx context.Context, view log.TableID, sources []log.TableID, done func() (bool, error)) error {
	var timeout <-chan time.Time
	for {
		changed := w.tracker.ViewChanged(view)
		if ok, err := done(); ok || err != nil {
			return err
		}
		if timeout == nil {
			timeout = time.After(viewTimeout)
		}
		select {
		case <-changed:
		case <-time.After(time.Second):
		case <-timeout:
			if !slices.ContainsFunc(sources, w.tracker.hasRecentSpan) {
				return errUnavailable(w.named, problem.Overloaded, "is too far behind its sources")
			}
			timeout = nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// lacksOnlySpans reports whether all unpublished changes of t belong to open spans of its sources.
func (w *viewWait) lacksOnlySpans(t *catalog.Table, s *matview.Status) bool {
	sources := t.Derived.Active.Sources
	return len(sources) > 0 && !slices.ContainsFunc(sources, func(source catalog.Source) bool {
		o := w.tracker.state.Spans(t.ID).OpenOf(source.Table)
		return o == nil || log.Index(s.Index) <= o.From
	})
}

// catchUpFactor is the time that views get to process a large transaction, relative to its span.
const catchUpFactor = 20

// hasRecentSpan reports whether a large transaction of a table explains the lag of its views.
func (r *Tracker) hasRecentSpan(id log.TableID) bool {
	s := r.state.Spans(id).Last(id)
	return s.Exists() && (s.IsOpen() || clock.Micros(r.clock)-s.Ended < catchUpFactor*(s.Ended-s.Began))
}

// IsWhole reports whether t had a complete result at a position that this node has just read. A
// materialized view publishes a large change in several entries.
func (r *Tracker) IsWhole(t *catalog.Table, at log.Position) bool {
	if !t.IsMaterialized() {
		return true
	}
	c := r.state.Catalog()
	if t = c.TableByID(t.ID); t == nil || t.Derived.Active == nil {
		return true
	}
	s, err := r.ViewStatus(t, t.Derived.Active)
	return err == nil && s.Whole() && s.WholeAt <= at.Part(c.GroupOf(log.Partition{Table: t.ID})).Index
}
