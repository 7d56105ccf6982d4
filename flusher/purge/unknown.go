package purge

import (
	"context"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// unknownValues finds the versions of a partition for which a condition cannot be decided, because it reads
// a value that a conversion has left unknown. Selecting them could delete unrelated rows, so they are only
// reported.
type unknownValues struct {
	columns []int // see manifest.PurgeRequest.Converted
	gaps    []searchedGap
	offsets *roaring64.Bitmap
}

// searchedGap is a gap with the offsets that the transaction of its conversion has superseded.
type searchedGap struct {
	materializer.ConversionGap
	replaced *roaring64.Bitmap
}

// prepare finds the gaps of the columns in a partition of t.
func (u *unknownValues) prepare(ctx context.Context, scan *changeScan, t *catalog.Table, p log.PartitionID) error {
	if len(u.columns) == 0 {
		return nil
	}
	gaps, err := host.Read(scan.purger.node, func(v *materializer.View) ([]materializer.ConversionGap, error) {
		return v.ConversionGaps(t, u.columns)
	})
	if err != nil || len(gaps) == 0 {
		return err
	}
	for _, g := range gaps {
		u.gaps = append(u.gaps, searchedGap{g, roaring64.New()})
	}
	return scan.each(ctx, p, 0, func(c *row.Change) error {
		for _, g := range u.gaps {
			if c.HasPrevious && c.Timestamp >= g.Began && c.Timestamp <= g.Ended {
				g.replaced.Add(uint64(c.Previous))
			}
		}
		return nil
	})
}

// add records c if r, its new row, has an unknown value, and reports whether it does.
func (u *unknownValues) add(c *row.Change, r row.Row) bool {
	unknown := slices.ContainsFunc(u.gaps, func(g searchedGap) bool {
		if version, _ := row.SchemaVersion(c.New); version < g.Version { // r has a valid version
			return r.Unknown(g.Place)
		}
		return g.Covers(r) && !g.Excludes(c.Partition.ID, c.Offset) && (c.Timestamp < g.Began || g.replaced.Contains(uint64(c.Offset)))
	})
	if unknown {
		u.offsets.Add(uint64(c.Offset))
	}
	return unknown
}

// unsearched returns the number of versions with an unknown value that s has not selected with their row.
func (s *selection) unsearched() int64 {
	return int64(roaring64.AndNot(s.unknown.offsets, s.offsets).GetCardinality())
}

func warnOfUnsearched(t *catalog.Table, versions int64) []string {
	if versions == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%d past versions could not be searched and remain, because the condition reads a column whose value is unknown "+
		"before its conversion; find them by another column, or erase all past versions with PURGE HISTORY FROM %s WHERE true", versions, t.QualifiedName())}
}
