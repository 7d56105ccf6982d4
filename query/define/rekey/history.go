package rekey

import (
	"context"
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
	if !inherited && sum(p.Ends) > 0 && sum(ends)+sum(r.pending) == sum(r.copied) { // only insertions
		r.renumber(r.Old, &p)
	}
	ddl.Succeed(r.Old, s.Next, p)
	return nil
}

// findUnread lists the tables to be replaced whose Kafka offsets no consumer can hold. Consumer groups are
// an Obstacle, and a consumer that starts before the commit sees the ID of the topic change.
func (r *Change) findUnread(ctx context.Context) {
	if !r.Lossless {
		return
	}
	_, restarted := r.readers(r.Catalog(r.Materializer))
	for _, t := range append(restarted, r.Old) {
		if !t.IsNew() && t.BaseOffset() == 0 && r.Materializer.Fetched().Unread(ctx, t) {
			r.unread = append(r.unread, t.ID)
		}
	}
}

// renumber makes the successor of t start at offset 0 if t is unread. Its offsets then equal its versions.
func (r *Change) renumber(t *catalog.Table, p *catalog.Predecessor) {
	if slices.Contains(r.unread, t.ID) {
		p.Ends, p.Renumbered = nil, true
	}
}

func sum(offsets []log.Offset) (n log.Offset) {
	for _, o := range offsets {
		n += o
	}
	return n
}
