package maintain

import (
	"context"

	"kalamlog.dev/kalam/internal/feature"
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
