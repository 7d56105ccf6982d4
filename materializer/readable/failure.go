package readable

import (
	"iter"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
)

// Upstream yields the materialized view t and the views that it reads, directly or not, each with the
// status of its active generation. It omits a view whose status cannot be read.
func (r *Tracker) Upstream(t *catalog.Table) iter.Seq2[*catalog.Table, matview.Status] {
	return func(yield func(*catalog.Table, matview.Status) bool) {
		c, ids := r.state.Catalog(), []log.TableID{t.ID}
		for i := 0; i < len(ids); i++ { // ids grows
			t := c.TableByID(ids[i])
			if t == nil || !t.IsMaterialized() || t.Derived.Active == nil {
				continue
			}
			if s, err := r.ViewStatus(t, t.Derived.Active); err == nil && !yield(t, s) {
				return
			}
			for _, s := range t.Derived.Active.Sources {
				if !slices.Contains(ids, s.Table) {
					ids = append(ids, s.Table)
				}
			}
		}
	}
}

// ViewFailure returns the error of AwaitView if t is a materialized view that has stopped or that reads
// one. t may be nil. The callbacks of OnCatalogChange are called when a view stops.
func (r *Tracker) ViewFailure(t *catalog.Table) *problem.Error {
	if t == nil || !t.IsMaterialized() {
		return nil
	}
	for view, s := range r.Upstream(t) {
		if s.Stopped {
			return errStopped(t, view)
		}
	}
	return nil
}

// errStopped names only the view that is read, because the reader may not know the stopped one.
func errStopped(read, stopped *catalog.Table) *problem.Error {
	if stopped.ID != read.ID {
		return errUnavailable(read, problem.InvalidDefinition, "reads a view that is no longer maintained")
	}
	return errUnavailable(read, problem.InvalidDefinition, "is no longer maintained")
}

func errUnavailable(t *catalog.Table, code problem.Code, why string) *problem.Error {
	return problem.New(code, "%s %s %s", t.Noun(), t.QualifiedName(), why).WithHint("system.materialized_views shows the details to its owner")
}
