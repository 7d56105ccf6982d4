package matview

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Committing reports whether a large transaction has an open span in a table.
type Committing func(log.TableID) bool

// Holds reports whether a generation may have received a part of a large transaction, so that it must
// not publish. The leader feeds only complete ones.
func (is Committing) Holds(inputs []Input) bool {
	return slices.ContainsFunc(inputs, func(in Input) bool { return in.Direct && is(in.Table.ID) })
}

// Suspends reports whether a generation must only collect its input. Joins and backfills find rows
// through unique and foreign keys, whose entries can be incomplete within a span.
func (is Committing) Suspends(s *Status, g *catalog.Generation, inputs []Input) bool {
	return slices.ContainsFunc(inputs, func(in Input) bool { return in.Direct && len(in.Table.Keys) > 0 && is(in.Table.ID) }) &&
		(len(inputs) > 1 || !s.Filled(g))
}
