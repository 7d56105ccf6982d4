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

// succeed makes the copy continue the history and the Kafka offsets of the old table.
func (r *Change) succeed(s *ddl.Substitution, now int64) error {
	if !r.Writer.Has(feature.Recovery) {
		return nil
	}
	ends, err := r.endsOf(r.Old)
	if err != nil {
		return err
	}
	p := catalog.Predecessor{Until: now, Ends: ends}
	inherited := r.Old.Predecessor().Copied != nil
	needed := inherited || !r.Old.IsNew() && r.Transaction() != nil && len(s.Continued) > 0 // for the writes of the transaction
	if needed || sum(ends) > 0 && !identity.IsTemporary(r.Old.Namespace) {
		p.Copied, s.KeepsOld = r.copied, needed || !r.Lossless || sum(ends) <= maxKeptLoad
	}
	if s.KeepsOld && r.pending != nil {
		p.Ends = slices.Clone(r.pending)
		for i, end := range ends {
			p.Ends[i] += end
		}
	}
	ddl.Succeed(r.Old, s.Next, p)
	return nil
}

func sum(offsets []log.Offset) (n log.Offset) {
	for _, o := range offsets {
		n += o
	}
	return n
}
