package purge

import (
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// This file keeps a change of the primary key from hiding rows from a purge; see catalog.Predecessor.

// earlierMatches is the result of searching the predecessors of a table.
type earlierMatches struct {
	rows, changes int64 // beyond those that the table itself has
	clean         bool  // they hold no match, no dropped column and nothing that the search cannot see
}

func (pg *Purger) searchPredecessors(ctx context.Context, q manifest.PurgeRequest) (earlierMatches, error) {
	c, m := pg.options.Cluster.Catalog(), earlierMatches{clean: true}
	for old := c.Earlier(q.Table); old != nil; old = c.Earlier(old) {
		q.Table, m.clean = old, m.clean && len(outdatedSchemas(old)) == 0
		scan, err := host.Read(pg.node, func(v *materializer.View) (*changeScan, error) {
			return pg.newChangeScan(ctx, v, c.DroppedTable(old.ID))
		})
		for p := log.PartitionID(0); err == nil && int(p) < old.Partitions; p++ {
			err = m.add(ctx, q, scan, p)
		}
		if err != nil {
			return m, err
		}
	}
	lost := q.Table.Predecessor()
	m.clean = m.clean && (lost.Copied == nil || lost.Loaded)
	return m, nil
}

// add searches one partition of a predecessor.
func (m *earlierMatches) add(ctx context.Context, q manifest.PurgeRequest, scan *changeScan, p log.PartitionID) error {
	s := newSelection(q)
	if err := s.search(ctx, scan, p); err != nil {
		return err
	}
	m.clean = m.clean && s.rows == 0 && s.matching.IsEmpty() && q.Table.FirstOffset+s.seen == scan.ends[p]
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
	return newSelection(q).checkLastVersions(ctx, scan, p)
}

// checkLastVersions fails if a row has matched in a predecessor, but no longer did when it was copied.
// Nothing links it to its copy, which would therefore remain.
func (s *selection) checkLastVersions(ctx context.Context, scan *changeScan, p log.PartitionID) error {
	unmatched := roaring64.New() // the last versions of selected rows
	err := scan.each(ctx, p, 0, func(c *row.Change) error {
		follows := addSuccessor(s.offsets, c)
		if follows {
			unmatched.Remove(uint64(c.Previous))
		}
		if c.Op == row.Deleted {
			return nil
		}
		matches, err := s.matches(c)
		if matches {
			s.offsets.Add(uint64(c.Offset))
		} else if follows {
			unmatched.Add(uint64(c.Offset))
		}
		return err
	})
	if err != nil || unmatched.IsEmpty() {
		return err
	}
	return problem.New(problem.Unsupported, "some rows of %s had stopped matching the condition when its primary key changed", s.table.QualifiedName()).
		WithHint("find their keys with CHANGES, and add them to the condition with OR")
}

// wasCopied reports whether a change of its primary key has replaced the purged table.
func (p *purge) wasCopied() bool {
	return p.lookUp(p.table) == nil &&
		slices.ContainsFunc(p.options.Cluster.Catalog().StoredTables(), func(t *catalog.Table) bool { return t.ID != p.table && t.HasHadID(p.table) })
}
