package large

import (
	"cmp"
	"fmt"

	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// stepBytes is the size of old and new rows after which a step ends. Stored states depend on it.
const stepBytes = 1 << 20

// applyChunk drafts the next changes. It writes during the first pass, because nothing can reject them.
func (f *Feature) applyChunk() error {
	r := f.next
	chunks := f.step.Ordered(r.Storage())
	var rest mutation.BatchReader
	err := rest.Reset(chunks.Get(chunkKey(r.Chunk)))
	for i := 0; i < r.Skip && err == nil; i++ {
		_, err = rest.Next()
	}
	if err == nil && r.Skip == 0 { // otherwise the rows are large, and each step would read all of them
		err = f.step.Prefetch(&rest, &f.sweep)
	}
	if err == nil {
		err = f.applyRows(&rest, chunks)
	}
	if err := cmp.Or(chunks.Err(), err); err != nil {
		return fmt.Errorf("apply chunk %d of a large transaction: %w", r.Chunk, err)
	}
	if rest.Remaining == 0 {
		chunks.Set(chunkKey(r.Chunk), nil)
		r.Chunk, r.Skip = r.Chunk+1, 0
	}
	return nil
}

func (f *Feature) applyRows(rest *mutation.BatchReader, marks *apply.Ordered) error {
	var t *catalog.Table
	var keys []storedKey
	var marked []*catalog.Key
	for r, size := f.next, 0; rest.Remaining > 0 && size < stepBytes; r.Skip, r.Applied = r.Skip+1, r.Applied+1 {
		m, err := rest.Next()
		if err != nil {
			return err
		}
		if t == nil || t.ID != m.Partition.Table {
			if t = f.step.Catalog().StoredTable(m.Partition.Table); t == nil { // the transaction has dropped it
				continue
			}
			keys, marked = f.keysOf(t, false), f.markedKeys(t)
		}
		c, err := f.step.Store(t, r.Skip, m)
		if c != nil {
			size += len(c.Old) + len(c.New)
			f.mark(marks, t, marked, c)
			err = f.updateKeys(t, keys, c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
