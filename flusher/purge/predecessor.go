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

// checkPredecessors fails if a row has matched in a predecessor, but no longer did when it was copied.
// Nothing links it to its copy, which would therefore remain.
func (pg *Purger) checkPredecessors(ctx context.Context, q manifest.PurgeRequest) error {
	c := pg.options.Cluster.Catalog()
	for q.Table = c.Earlier(q.Table); q.Table != nil && !q.PastOnly; q.Table = c.Earlier(q.Table) {
		scan, err := host.Read(pg.node, func(v *materializer.View) (*changeScan, error) {
			return pg.newChangeScan(ctx, v, c.DroppedTable(q.Table.ID))
		})
		for p := log.PartitionID(0); err == nil && int(p) < q.Table.Partitions; p++ {
			err = newSelection(q).checkLastVersions(ctx, scan, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkLastVersions implements checkPredecessors for one partition.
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
