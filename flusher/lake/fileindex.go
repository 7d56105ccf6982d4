package lake

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
)

// fileIndex is what snapshots need to know of a data file. It is immutable.
type fileIndex struct {
	offsets    manifest.Offsets          // of its rows
	superseded manifest.Offsets          // by its rows, in this file or in earlier ones
	extremes   map[uint32][2]datum.Value // by column ID
	bytes      int
}

func (x *fileIndex) size() int { return x.bytes }

// examinedFile is a data file with the numbers of the rows that a snapshot omits.
type examinedFile struct {
	*manifest.SnapshotFile
	index   *fileIndex
	deleted *roaring64.Bitmap
}

// examine finds the deleted rows of each file of s. removed is Manifest.Removed at any time during
// the life of s.
func (p *Publisher) examine(ctx context.Context, t *catalog.Table, s *manifest.Snapshot, removed manifest.Offsets) ([]examinedFile, error) {
	files, dead := make([]examinedFile, len(s.Files)), manifest.Offsets{}
	addAll(dead, removed)
	for i := range files {
		f := &s.Files[i]
		x, ok := p.indexes.get(f.Path)
		if !ok {
			var err error
			if x, err = p.readIndex(ctx, t, f); err != nil {
				return nil, fmt.Errorf("read %s: %w", f.Path, err)
			}
			p.indexes.put(f.Path, x)
		}
		files[i] = examinedFile{SnapshotFile: f, index: x}
		addAll(dead, x.superseded)
	}
	for i := range files {
		files[i].deleted = files[i].index.rowNumbers(dead)
	}
	return files, nil
}

func setOf(o manifest.Offsets, p log.PartitionID) *roaring64.Bitmap {
	set := o[p]
	if set == nil {
		set = roaring64.New()
		o[p] = set
	}
	return set
}

func addAll(to, from manifest.Offsets) {
	for p, set := range from {
		setOf(to, p).Or(set.Clone()) // Or may share the containers of its argument
	}
}

// rowNumbers returns the numbers of the file's rows that have one of the offsets. The rows are sorted
// by partition and offset.
func (x *fileIndex) rowNumbers(offsets manifest.Offsets) *roaring64.Bitmap {
	numbers, first := roaring64.New(), uint64(0)
	for _, p := range slices.Sorted(maps.Keys(x.offsets)) {
		rows, wanted := x.offsets[p].Iterator(), roaring64.And(x.offsets[p], setOf(offsets, p)).Iterator()
		for n := first; wanted.HasNext(); n++ {
			for offset := wanted.Next(); rows.Next() != offset; {
				n++
			}
			numbers.Add(n)
		}
		first += x.offsets[p].GetCardinality()
	}
	numbers.RunOptimize()
	return numbers
}

func (p *Publisher) readIndex(ctx context.Context, t *catalog.Table, f *manifest.SnapshotFile) (*fileIndex, error) {
	layout, err := datafile.NewLayout(t.SchemaAt(f.Schema))
	if err != nil {
		return nil, err
	}
	object, err := p.openData(ctx, f)
	if err != nil {
		return nil, err
	}
	defer object.Close()
	r, err := datafile.NewReader(layout, object, object.Size())
	if err != nil {
		return nil, err
	}
	if !r.HasElementIDs() {
		return nil, ErrNeedsCompaction
	}
	x := &fileIndex{offsets: manifest.Offsets{}, superseded: manifest.Offsets{}, extremes: map[uint32][2]datum.Value{}}
	for i, c := range layout.Schema().Columns {
		low, high := r.Extremes(i)
		x.extremes[c.ID] = [2]datum.Value{low.Clone(), high.Clone()}
		x.bytes += low.Size() + high.Size()
	}
	return x, x.readOffsets(r)
}

// bitmapOverhead is the approximate size of an empty bitmap in a map.
const bitmapOverhead = 256

func (x *fileIndex) readOffsets(r *datafile.Reader) error {
	for a, err := range r.Offsets() {
		if err != nil {
			return err
		}
		setOf(x.offsets, a.Partition).Add(uint64(a.Offset))
	}
	err := r.Superseded(func(a datafile.Address) { setOf(x.superseded, a.Partition).Add(uint64(a.Offset)) })
	for _, sets := range []manifest.Offsets{x.offsets, x.superseded} {
		for _, set := range sets {
			set.RunOptimize()
			x.bytes += bitmapOverhead + int(set.GetSizeInBytes())
		}
	}
	return err
}
