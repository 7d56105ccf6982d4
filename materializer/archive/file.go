package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/row"
)

// fileIndex locates the rows of a file, which are sorted by partition and offset. It is immutable.
type fileIndex map[log.PartitionID]*partitionIndex

type partitionIndex struct {
	first   int64 // number of the partition's first row
	offsets *roaring64.Bitmap
}

func (i fileIndex) size() (bytes uint64) {
	const overhead = 256
	for _, p := range i {
		bytes += overhead + p.offsets.GetSizeInBytes()
	}
	return bytes
}

// find returns the changes that the file contains, and their row numbers. Their offsets must ascend.
func (i *partitionIndex) find(changes []row.Change) (found []*row.Change, numbers []int64) {
	if i == nil {
		return nil, nil
	}
	it := i.offsets.Iterator()
	for c := range changes {
		at := uint64(changes[c].Offset)
		switch {
		case !it.HasNext() || it.PeekNext() > at:
			continue
		case it.PeekNext() == at && len(numbers) > 0:
			numbers = append(numbers, numbers[len(numbers)-1]+1)
		case i.offsets.Contains(at):
			numbers = append(numbers, i.first+int64(i.offsets.Rank(at))-1)
			it.AdvanceIfNeeded(at)
		default:
			continue
		}
		it.Next()
		found = append(found, &changes[c])
	}
	return found, numbers
}

func (t *Table) index(ctx context.Context, f *manifest.File) (fileIndex, error) {
	a := t.archive
	a.mu.Lock()
	index, ok := a.indexes.Get(f.Path)
	a.mu.Unlock()
	if ok {
		return index, nil
	}
	index, err := t.readIndex(ctx, f)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.indexes.Remove(f.Path) // if another reader has added it
	a.indexes.Add(f.Path, index)
	for a.bytes += index.size(); a.bytes > indexBytes && a.indexes.Len() > 1; {
		a.indexes.RemoveOldest()
	}
	return index, nil
}

func (t *Table) readIndex(ctx context.Context, f *manifest.File) (fileIndex, error) {
	reader, object, err := t.open(ctx, f)
	if err != nil {
		return nil, err
	}
	defer object.Close()
	index, number := fileIndex{}, int64(0)
	for at, err := range reader.Offsets() {
		if err != nil {
			return nil, err
		}
		p := index[at.Partition]
		if p == nil {
			p = &partitionIndex{first: number, offsets: roaring64.New()}
			index[at.Partition] = p
		}
		p.offsets.Add(uint64(at.Offset))
		number++
	}
	for _, p := range index {
		p.offsets.RunOptimize()
	}
	return index, nil
}

func (t *Table) open(ctx context.Context, f *manifest.File) (*datafile.Reader, io.Closer, error) {
	schema := t.definition.SchemaAt(f.Schema)
	if schema == nil {
		return nil, nil, fmt.Errorf("unknown schema version %d", f.Schema)
	}
	layout, err := datafile.NewLayout(schema)
	if err != nil {
		return nil, nil, err
	}
	object, err := t.openObject(ctx, f)
	if err != nil {
		return nil, nil, err
	}
	reader, err := datafile.NewReader(layout, object, object.Size())
	if err != nil {
		return nil, nil, errors.Join(err, object.Close())
	}
	return reader, object, nil
}

func (t *Table) openObject(ctx context.Context, f *manifest.File) (objstore.Reader, error) {
	o := &t.archive.options
	if o.Remote != nil && o.Remote.PrefersRanges(f.Path, t.bytes) {
		return o.Remote.OpenRanged(ctx, f)
	}
	object, err := o.Store.Open(f.Path)
	if o.Remote != nil && problem.Is(err, problem.DiskFull) { // the cache cannot take the file
		return o.Remote.OpenRanged(ctx, f)
	}
	if errors.Is(err, fs.ErrNotExist) {
		if err = o.Ensure(ctx, []manifest.File{*f}); err == nil {
			object, err = o.Store.Open(f.Path)
		}
	}
	return object, err
}
