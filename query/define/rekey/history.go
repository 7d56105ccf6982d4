package rekey

import (
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

// maxKeptLoad is the number of rows up to which a table that has only been loaded is kept as history. A
// restored dump would otherwise take twice its space.
const maxKeptLoad = 100_000

// isInterim implements catalog.Predecessor.Interim.
func (r *Change) isInterim() bool { return r.Old.IsNew() && r.Old.Predecessor().Copied != nil }

// finalEnds returns the end offsets of the old table, with the changes of the transaction.
func (r *Change) finalEnds() ([]log.Offset, error) {
	ends, err := r.endsOf(r.Old)
	for i := 0; err == nil && i < len(r.pending); i++ {
		ends[i] += r.pending[i]
	}
	return ends, err
}

// firstOffset returns the offset at which the copy can begin, so that no version of a row recurs. It is
// the same for all partitions, because the copy moves rows between them.
func (r *Change) firstOffset() (log.Offset, error) {
	if !r.Writer.Has(feature.Recovery) || r.Old.IsNew() && !r.isInterim() {
		return r.Old.FirstOffset, nil
	}
	ends, err := r.finalEnds()
	if err != nil {
		return 0, err
	}
	if copied := r.Old.Predecessor().Copied; r.isInterim() && r.pending != nil { // Kafka reads its partitions one after another
		return slices.Max(copied) + sum(ends) - sum(copied), nil
	}
	return r.afterTombstones(ends) + r.margin, nil
}

// afterTombstones returns the offset that follows those of the old table and of its tombstones. Kafka
// reserves one for each change.
func (r *Change) afterTombstones(ends []log.Offset) log.Offset {
	return 2*slices.Max(ends) - r.Old.FirstOffset
}

// succeed makes the copy continue the history of the old table.
func (r *Change) succeed(c *catalog.Catalog, s *ddl.Substitution, now int64) error {
	if !r.Writer.Has(feature.Recovery) {
		return nil
	}
	ends, err := r.finalEnds()
	if err != nil {
		return err
	}
	p, changes := catalog.Predecessor{Until: now}, changesUpTo(r.Old, ends)
	inherited, committed := r.Old.Predecessor().Copied != nil, changes-sum(r.pending)
	readers := c.Readers(r.Old.ID)
	drains := slices.ContainsFunc(readers, func(t *catalog.Table) bool { return t.AppendsResults() && !r.continues(c, t) }) // see catalog.Frozen
	needed := inherited || !r.Old.IsNew() && (drains || r.Transaction() != nil && len(readers) > len(r.rebuilt(c)))         // for the writes of the transaction
	s.KeepsStaging = r.Writer.Has(feature.Conversions)
	needed = needed || s.KeepsStaging && !r.Old.IsNew() && c.Topics().StagingOf(r.Old) != nil // staged records have its columns
	if needed || committed > 0 && !identity.IsTemporary(r.Old.Namespace) {
		p.Ends, p.Copied, p.Interim = ends, r.copied, r.isInterim()
		p.Loaded = r.Lossless && !inherited && changes == changesUpTo(r.hidden, r.copied)
		s.KeepsOld = needed || !r.Lossless || committed <= maxKeptLoad
	}
	ddl.Succeed(r.Old, s.Next, p)
	return nil
}

// startsOf returns the first offset of each partition of t.
func startsOf(t *catalog.Table) []log.Offset {
	return slices.Repeat([]log.Offset{t.FirstOffset}, t.Partitions)
}

func changesUpTo(t *catalog.Table, ends []log.Offset) log.Offset { return sum(ends) - sum(startsOf(t)) }

func sum(offsets []log.Offset) (n log.Offset) {
	for _, o := range offsets {
		n += o
	}
	return n
}
