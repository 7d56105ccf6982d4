package maintain

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/materializer/matview"
)

// lacksSpans reports whether a view from an earlier feature version can start to record spans.
func (r *round) lacksSpans() bool {
	return r.table.IsMaterialized() && !r.table.HasSpans() && r.status.Whole() && r.Writer.Has(feature.Pipelines)
}

// enableSpans changes the definition, so that all replicas start at the same entry.
func (r *round) enableSpans(ctx context.Context) error {
	t := *r.table
	t.Derived = new(*t.Derived)
	t.Derived.Spans = true
	return r.redefine(ctx, &t)
}

// awaitsCommit reports whether the generation has nothing to do until a large transaction has ended. It
// does not start within one, which may be the transaction that has defined it.
func (r *round) awaitsCommit() bool {
	blocks := func(in matview.Input) bool {
		return in.Table != nil && r.view.IsCommitting(in.Table.ID) && (!r.status.Started || !in.Direct && r.view.CheckReadable(in.Table) != nil)
	}
	return slices.ContainsFunc(r.inputs, blocks) || matview.IsSuspended(r.view, r.inputs)
}
