package access

import (
	"cmp"

	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// pendingExtents has the extents of a transaction's own rows, and their last union with the committed ones.
type pendingExtents struct{ own, committed, all *extent.Set }

// Extents returns extents that cover the committed rows and the changes. The result is the same object
// until these need other extents.
func (p *Pending) Extents(committed *extent.Set) *extent.Set {
	if p == nil {
		return committed
	}
	p = cmp.Or(p.live, p)
	e := p.extents
	if own := e.own.Union(p.preview.Extents()); own != e.own || committed != e.committed || e.all == nil {
		*e = pendingExtents{own, committed, committed.Union(own)}
	}
	return e.all
}

// noteDigits records the extents of a row that may not be settled before the next statement is translated.
func (p *Pending) noteDigits(m *mutation.Mutation) {
	if !row.HasOwnDigits(m.Row) {
		return
	}
	if t := p.Catalog().TableByID(m.Partition.Table); t != nil {
		if own := p.extents.own.With(t, m.Row); own != p.extents.own {
			*p.extents = pendingExtents{own: own}
		}
	}
}
