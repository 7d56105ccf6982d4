package purge

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// This file keeps a change of the primary key from hiding rows from a purge; see catalog.Predecessor.

// earlierMatches is the result of searching the predecessors of a table.
type earlierMatches struct {
	rows, changes int64 // beyond those that the table itself has
	unsearched    int64 // see unknownValues
	clean         bool  // they hold no match, no dropped column and nothing that the search cannot see
	copies        *copies
}

// copies identifies the copies of rows that had matched in a predecessor, but no longer did at its end.
// A nil value has none.
type copies struct {
	table     *catalog.Table  // has the copies
	forward   *catalog.KeyMap // to table; nil if its key was generated
	backward  *catalog.KeyMap // to the predecessor
	addresses map[mutation.Address]bool
	untraced  bool // a flush has omitted the dropped columns that identify a copy, here or in an earlier table
}

func newCopies(c *catalog.Catalog, old *catalog.Table) *copies {
	t := c.StoredTable(old.Dropped.Successor)
	return &copies{table: t, forward: catalog.NewKeyMap(old, t), backward: catalog.NewKeyMap(t, old), addresses: map[mutation.Address]bool{}}
}

// add records the last version of a row of the predecessor.
func (k *copies) add(last *row.Change) {
	at, ok := k.forward.Address(last.New)
	if !ok {
		at = addressOf(last)
	}
	k.addresses[at] = true
}

// include reports whether c inserts one of the copies.
func (k *copies) include(c *row.Change) bool {
	if k == nil || len(k.addresses) == 0 || !k.table.IsCopied(c) {
		return false
	}
	if k.forward != nil {
		return k.addresses[addressOf(c)]
	}
	at, ok := k.backward.Address(c.New)
	k.untraced = k.untraced || !ok
	return ok && k.addresses[at]
}

// warnings reports rows that the search could not follow from a predecessor of t to their copies.
func (k *copies) warnings(t *catalog.Table) []string {
	if k == nil || !k.untraced {
		return nil
	}
	return []string{"some rows of " + t.QualifiedName() + " matched only before the columns of its primary key were dropped; " +
		"their versions up to then are erased, but later versions remain unless they match"}
}

func addressOf(c *row.Change) mutation.Address {
	return mutation.Address{Partition: c.Partition, Key: string(c.Key)}
}

func (pg *Purger) searchPredecessors(ctx context.Context, q manifest.PurgeRequest) (earlierMatches, error) {
	c, m := pg.options.Cluster.Catalog(), earlierMatches{clean: true}
	all := c.WithEarlier(q.Table)
	for _, old := range slices.Backward(all[1:]) {
		stored := c.DroppedTable(old.ID)
		next := newCopies(c, stored)
		q.Table, m.clean = old, m.clean && len(outdatedSchemas(old))+len(outdatedSchemas(stored)) == 0
		scan, err := host.Read(pg.node, func(v *materializer.View) (*changeScan, error) {
			return pg.newChangeScan(ctx, v, stored)
		})
		for p := log.PartitionID(0); err == nil && int(p) < old.Partitions; p++ {
			err = m.add(ctx, q, scan, p, next)
		}
		if err != nil {
			return m, err
		}
		next.untraced = m.copies != nil && m.copies.untraced
		m.copies = next
	}
	lost := all[len(all)-1].Predecessor()
	m.clean = m.clean && (lost.Copied == nil || lost.Loaded)
	return m, nil
}

// add searches one partition of a predecessor, and adds to next what its successor must select.
func (m *earlierMatches) add(ctx context.Context, q manifest.PurgeRequest, scan *changeScan, p log.PartitionID, next *copies) error {
	s := newSelection(q, m.copies)
	if err := s.search(ctx, scan, p); err != nil {
		return err
	}
	m.unsearched += s.unsearched()
	m.clean = m.clean && s.rows == 0 && s.unknown.offsets.IsEmpty() && s.matching.IsEmpty() && q.Table.FirstOffset+s.seen == scan.ends[p]
	m.rows, m.changes = m.rows+s.rows, m.changes+int64(s.offsets.GetCardinality())
	if q.PastOnly || s.rows == 0 {
		return nil
	}
	copied := s.rows // the successor counts these rows and their last versions
	for _, c := range s.counterparts {
		if c.op == row.Inserted { // the counterpart of a deletion
			copied--
		}
	}
	m.rows, m.changes = m.rows-copied, m.changes-copied
	return s.findUnmatched(ctx, scan, p, next)
}

// findUnmatched adds the selected rows whose last version does not match to next.
func (s *selection) findUnmatched(ctx context.Context, scan *changeScan, p log.PartitionID, next *copies) error {
	last, from := s.offsets.Clone(), log.Offset(s.offsets.Minimum())
	if err := scan.each(ctx, p, from, func(c *row.Change) error {
		if c.HasPrevious {
			last.Remove(uint64(c.Previous))
		}
		return nil
	}); err != nil {
		return err
	}
	return scan.each(ctx, p, from, func(c *row.Change) error {
		if c.Op == row.Deleted || !last.Contains(uint64(c.Offset)) {
			return nil
		}
		matches, err := s.satisfies(c)
		if !matches {
			next.add(c)
		}
		return err
	})
}

// wasCopied reports whether a change of its primary key has replaced the purged table.
func (p *purge) wasCopied() bool {
	return p.lookUp(p.table) == nil &&
		slices.ContainsFunc(p.options.Cluster.Catalog().StoredTables(), func(t *catalog.Table) bool { return t.ID != p.table && t.HasHadID(p.table) })
}
