package pgsource

import (
	"context"
	"errors"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/service/connector/pgsource/copystore"
)

// errUnsettled means that a change does not apply to the rows of a copy, which must start again.
var errUnsettled = errors.New("pgsource: the rows of a copy lack a changed one")

// advanceFrom prepares settle, and ends the collection of the commits before a position.
func (c *copier) advanceFrom(t *tableCopy, to pglogrepl.LSN) error {
	t.From = to
	b := c.spool.NewBatch(t.Table.OID, false)
	t.writeTo(b)
	return b.Commit()
}

// settle applies the changes before n.From to the rows of a copy, which are then those of the table at that
// position. A chunk may already show any of the changes. That does no harm, because each sets a whole row, apart from
// large values that only a later one can have changed.
func settle(ctx context.Context, s *copystore.Spool, n *note) error {
	const batchBytes = 1 << 20
	b, places := s.NewBatch(n.Table.OID, true), n.Table.keyPlaces()
	for e, err := range s.Changes(n.Table.OID, uint64(n.From)) {
		if err == nil {
			err = settleChange(b, n, places, e.Place(), decodeChange(e.Value))
		}
		if err == nil && b.Size() > batchBytes {
			err, b = errors.Join(b.Commit(), ctx.Err()), s.NewBatch(n.Table.OID, true)
		}
		if err != nil {
			return err
		}
	}
	return b.Commit()
}

func settleChange(b *copystore.Batch, n *note, places []int, at copystore.Place, c rowChange) error {
	b.DeleteChange(at)
	if n.Horizon != nil && n.Horizon.shows(pglogrepl.LSN(at.Commit), c.xid) || n.Floor != nil && n.Floor.shows(c.xid) {
		return nil
	}
	var key, old []byte
	if c.before != nil {
		key, old = b.FirstRow(c.before.spoolPrefix(places))
	} else if !c.after.isComplete() {
		key, old = b.FirstRow(c.after.spoolPrefix(places))
	}
	switch {
	case old != nil:
		b.DeleteRow(key)
	case n.Horizon != nil && (c.before != nil || !c.after.isComplete()):
		return errUnsettled
	case !c.after.isComplete(): // a later change has removed the row before its chunk
		return nil
	}
	if c.after == nil {
		return nil
	}
	if !c.after.isComplete() {
		values, _ := decodeTuple(old)
		for i := range c.after {
			if c.after[i].unchanged {
				c.after[i] = values[i]
			}
		}
	}
	b.PutRow(c.after.spoolKey(places, at), c.after.appendTo(nil))
	return nil
}
