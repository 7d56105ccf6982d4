package matview

import (
	"slices"

	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
)

// isHeld reports whether a generation may have received a part of a large transaction, so that it must
// not publish. The leader feeds only complete ones.
func isHeld(spans apply.Spans, inputs []Input) bool {
	committing := func(t *catalog.Table) bool { return spans.IsCommitting(t.ID) }
	return slices.ContainsFunc(inputs, func(in Input) bool {
		return in.Direct && (committing(in.Table) || slices.ContainsFunc(in.former, committing))
	})
}

// IsSuspended reports whether a generation must only collect its input. Joins and backfills find rows
// through unique and foreign keys, and a large transaction builds those that it adds last.
func IsSuspended(spans apply.Spans, inputs []Input) bool {
	return slices.ContainsFunc(inputs, func(in Input) bool { return in.Direct && len(in.Table.Keys) > 0 && spans.IsRedefining(in.Table.ID) })
}
