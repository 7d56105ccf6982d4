package archive

import (
	"context"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// UnknownFilter removes the rows that have unknown values in some columns from the changes of a table.
// It is not safe for concurrent use.
type UnknownFilter struct {
	archive *Archive
	table   *catalog.Table
	gaps    []materializer.ConversionGap

	// replaced has the offsets that the transaction of a conversion has superseded. It is filled on demand.
	replaced map[conversionPart]*roaring64.Bitmap
}

// conversionPart identifies the changes of a conversion in one partition.
type conversionPart struct {
	version   uint32
	partition log.PartitionID
}

// NewUnknownFilter returns the filter for some columns of t.
func (a *Archive) NewUnknownFilter(t *catalog.Table, places []int) (*UnknownFilter, error) {
	v, err := a.options.State.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer v.Close()
	gaps, err := v.ConversionGaps(t, places)
	return &UnknownFilter{archive: a, table: t, gaps: gaps, replaced: map[conversionPart]*roaring64.Bitmap{}}, err
}

// Apply sets the old and the new row of c to nil if they have an unknown value.
func (f *UnknownFilter) Apply(ctx context.Context, c *row.Change) error {
	for i := range f.gaps {
		g := &f.gaps[i]
		if c.Timestamp > g.Ended {
			continue
		}
		covered, err := f.covers(g, c.Old)
		if covered && (!c.HasPrevious || !g.Excludes(c.Partition.ID, c.Previous)) {
			c.Old = nil
		}
		if err == nil {
			covered, err = f.covers(g, c.New)
		}
		covered = covered && !g.Excludes(c.Partition.ID, c.Offset)
		if covered && c.Timestamp >= g.Began {
			covered, err = f.wasReplaced(ctx, g, c)
		}
		if err != nil {
			return err
		}
		if covered {
			c.New = nil
		}
	}
	return nil
}

func (f *UnknownFilter) covers(g *materializer.ConversionGap, raw []byte) (bool, error) {
	if raw == nil {
		return false, nil
	}
	r, err := f.table.DecodeRow(raw)
	return err == nil && g.Covers(r), err
}

// wasReplaced reports whether the transaction of g has superseded c.
func (f *UnknownFilter) wasReplaced(ctx context.Context, g *materializer.ConversionGap, c *row.Change) (bool, error) {
	part := conversionPart{g.Version, c.Partition.ID}
	if f.replaced[part] == nil {
		offsets, err := f.readReplaced(ctx, c.Partition, g)
		if err != nil {
			return false, err
		}
		f.replaced[part] = offsets
	}
	return f.replaced[part].Contains(uint64(c.Offset)), nil
}

func (f *UnknownFilter) readReplaced(ctx context.Context, p log.Partition, g *materializer.ConversionGap) (*roaring64.Bitmap, error) {
	t, err := f.archive.Table(p.Table)
	if err != nil {
		return nil, err
	}
	offsets, end := roaring64.New(), f.archive.options.Log.End(p)
	first, _, err := t.AtTime(ctx, p.ID, end, g.Began)
	if err != nil || first == nil {
		return offsets, err
	}
	for c, err := range t.Changes(ctx, p.ID, first.Offset) {
		if err != nil || c.Timestamp > g.Ended {
			return offsets, err
		}
		if c.HasPrevious {
			offsets.Add(uint64(c.Previous))
		}
	}
	return offsets, nil
}
