package manifest

import (
	"encoding/json"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Commit is what one flush adds to a table's manifest.
type Commit struct {
	Table *catalog.Table
	Flush int64 // greater than the manifest's
	Files []File

	// that Files hold the rows of: no manifest names them any more
	Replaced []File
	// Expired has the offsets before which Files omit the rows of Replaced, and no other file has any.
	Expired Cutoffs

	Flushed    map[log.PartitionID]log.Offset // new ends of the partitions that the flush has moved
	Superseded Offsets
	Now        int64 // microseconds
}

// DefaultBatchBytes is how large Batches lets a batch grow by bitmaps.
const DefaultBatchBytes = 4 << 20

// Batches returns what makes c part of the manifest that v shows. The last batch does, atomically:
// it is refused (VersionConflict, DuplicateKey) if another flush of the table was committed since
// v, because every flush writes all rows that the table has in system.flushed, at the versions v
// shows.
//
// Usually it is the only one. If the bitmaps would make it larger than limit bytes, batches before
// it carry them. To apply those alone is harmless: an offset is superseded from the moment its
// replacement is in the log, flushed or not.
func (c *Commit) Batches(v *materializer.View, limit int) ([]*mutation.Batch, error) {
	last, err := c.flushed(v)
	if err != nil {
		return nil, err
	}
	for i := range c.Files {
		m, err := c.file(v, &c.Files[i])
		if err != nil {
			return nil, err
		}
		last = append(last, m)
	}
	for i := range c.Replaced {
		m, err := removal(v, c.Table, &c.Replaced[i])
		if err != nil {
			return nil, err
		}
		last = append(last, m)
	}
	expiring, err := withExpired(last, v, c.Table, c.Expired, c.Now)
	if err != nil {
		return nil, err
	}
	last = expiring.Mutations
	bitmaps, err := changeOffsets(v, catalog.SystemSuperseded, c.Table.ID, c.Superseded, roaring.Or)
	if err != nil {
		return nil, err
	}
	var batches []*mutation.Batch
	for size(last)+size(bitmaps) > limit {
		n := fitting(bitmaps, limit)
		batches = append(batches, newBatch(bitmaps[:n]))
		if bitmaps = bitmaps[n:]; len(bitmaps) == 0 {
			break
		}
	}
	return append(batches, newBatch(append(last, bitmaps...))), nil
}

// fitting returns how many of ms fit limit bytes, at least one if there are any.
func fitting(ms []mutation.Mutation, limit int) int {
	n, sum := 0, 0
	for n < len(ms) && (n == 0 || sum+size(ms[n:n+1]) <= limit) {
		sum += size(ms[n : n+1])
		n++
	}
	return n
}

func size(ms []mutation.Mutation) int {
	n := 0
	for i := range ms {
		n += len(ms[i].Key) + len(ms[i].Row) + 32
	}
	return n
}

func newBatch(ms []mutation.Mutation) *mutation.Batch {
	return &mutation.Batch{Caller: identity.Root.Name, Mutations: ms}
}

// flushed rewrites the row of every partition, moved or not.
func (c *Commit) flushed(v *materializer.View) ([]mutation.Mutation, error) {
	var ms []mutation.Mutation
	for p := range c.Table.Partitions {
		row, err := current(v, catalog.SystemFlushed, bigint(int64(c.Table.ID)), integer(int64(p)))
		if err != nil {
			return nil, err
		}
		end, moved := c.Flushed[log.PartitionID(p)]
		flush := c.Flush
		if row != nil {
			old := log.Offset(row.Row.Column(flushedEnd).Int())
			if moved && end < old {
				return nil, fmt.Errorf("commit flush %d: partition %d would go back from offset %d to %d", c.Flush, p, old, end)
			}
			if !moved {
				end = old
			}
			flush = max(flush, row.Row.Column(flushedFlush).Int())
		}
		end = max(end, c.Table.FirstOffset)
		m, err := put(v, catalog.SystemFlushed, row, bigint(int64(c.Table.ID)), integer(int64(p)), bigint(int64(end)), bigint(flush))
		if err != nil {
			return nil, err
		}
		ms = append(ms, m)
	}
	return ms, nil
}

// Fence returns a batch that changes nothing in t's manifest but makes every commit fail that was
// built on a view before it.
func Fence(v *materializer.View, t *catalog.Table) (*mutation.Batch, error) {
	ms, err := (&Commit{Table: t}).flushed(v)
	if err != nil {
		return nil, err
	}
	return newBatch(ms), nil
}

func (c *Commit) file(v *materializer.View, f *File) (mutation.Mutation, error) {
	offsets, err := json.Marshal(f.Offsets)
	if err != nil {
		return mutation.Mutation{}, fmt.Errorf("encode offsets of %s: %w", f.Path, err)
	}
	return put(v, catalog.SystemDataFiles, nil, bigint(int64(c.Table.ID)), datum.TextOf(f.Path), datum.TextOf(f.Shard), datum.TextOf(f.Strategy),
		bigint(f.Flush), integer(int64(f.Schema)), bigint(f.Rows), bigint(f.Bytes), datum.BlobOf(f.Checksum), datum.JSONOf(string(offsets)),
		datum.IntOf(datum.TimestampTZ, c.Now))
}

// removal takes f out of the manifest of t. It is refused if somebody else has done so.
func removal(v *materializer.View, t *catalog.Table, f *File) (mutation.Mutation, error) {
	m, err := v.Catalog().TableByID(catalog.SystemDataFiles).KeyMutation(mutation.Remove, []datum.Value{bigint(int64(t.ID)), datum.TextOf(f.Path)})
	if err != nil {
		return m, fmt.Errorf("encode key of %s: %w", f.Path, err)
	}
	return m, nil
}

// Revive returns the batch that makes offsets current again which were superseded by mistake.
func Revive(v *materializer.View, t *catalog.Table, offsets Offsets) (*mutation.Batch, error) {
	ms, err := changeOffsets(v, catalog.SystemSuperseded, t.ID, offsets, roaring.AndNot)
	return newBatch(ms), err
}

// setOperation combines the stored offsets of a chunk with others.
type setOperation func(stored, others *roaring.Bitmap) *roaring.Bitmap

// changeOffsets returns the mutations that apply op to a table's chunks in a system table.
func changeOffsets(v *materializer.View, system, t log.TableID, offsets Offsets, op setOperation) ([]mutation.Mutation, error) {
	order, chunks := split(offsets)
	ms := make([]mutation.Mutation, 0, len(order))
	for _, k := range order {
		m, err := changeChunk(v, system, t, k, chunks[k], op)
		if err != nil {
			return nil, err
		}
		ms = append(ms, m)
	}
	return ms, nil
}

func changeChunk(v *materializer.View, system, t log.TableID, k chunk, bits *roaring.Bitmap, op setOperation) (mutation.Mutation, error) {
	key := []datum.Value{bigint(int64(t)), integer(int64(k.partition)), bigint(k.number)}
	row, err := current(v, system, key...)
	if err != nil {
		return mutation.Mutation{}, err
	}
	stored := roaring.New()
	if row != nil {
		if stored, err = decodeBitmap([]byte(row.Row.Column(supersededBitmap).Str())); err != nil {
			return mutation.Mutation{}, fmt.Errorf("chunk %d of partition %d: %w", k.number, k.partition, err)
		}
	}
	bits = op(stored, bits)
	bits.RunOptimize()
	raw, err := bits.ToBytes()
	if err != nil {
		return mutation.Mutation{}, fmt.Errorf("encode bitmap: %w", err)
	}
	return put(v, system, row, append(key, datum.BlobOf(raw))...)
}

// current returns the row of a system table, nil if there is none.
func current(v *materializer.View, system log.TableID, key ...datum.Value) (*materializer.KeyedRow, error) {
	table := v.Catalog().TableByID(system)
	raw, err := row.EncodeKey(nil, key)
	if err != nil {
		return nil, fmt.Errorf("encode key of %s: %w", table.QualifiedName(), err)
	}
	home, err := table.PartitionOf(key)
	if err != nil {
		return nil, fmt.Errorf("find row of %s: %w", table.QualifiedName(), err)
	}
	row, err := v.Row(table, home, raw)
	if problem.Is(err, problem.KeyNotFound) {
		return nil, nil //nolint:nilnil // no row is an answer here
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", table.QualifiedName(), err)
	}
	return &row, nil
}

// put replaces row, or inserts if it is nil; either is refused if the row has changed meanwhile.
func put(v *materializer.View, system log.TableID, row *materializer.KeyedRow, values ...datum.Value) (mutation.Mutation, error) {
	table := v.Catalog().TableByID(system)
	op, version := mutation.Insert, int64(mutation.AnyVersion)
	if row != nil {
		op, version = mutation.Upsert, int64(row.Version)
	}
	m, err := table.RowMutation(op, values)
	if err != nil {
		return mutation.Mutation{}, fmt.Errorf("encode row of %s: %w", table.QualifiedName(), err)
	}
	m.Version, m.Miss = version, mutation.Refuse
	return m, nil
}

// Forget returns batches that remove everything the manifest holds of a dropped table. Remove the
// files afterwards.
func Forget(v *materializer.View, t log.TableID, limit int) ([]*mutation.Batch, error) {
	var ms []mutation.Mutation
	for _, system := range []log.TableID{
		catalog.SystemDataFiles, catalog.SystemSuperseded, catalog.SystemLogStarts, catalog.SystemRemoved, catalog.SystemHistoryStarts,
		catalog.SystemLakeSnapshots, catalog.SystemLogPositions,
		catalog.SystemFlushed, // last, because Tables finds the table by it
	} {
		table := v.Catalog().TableByID(system)
		err := scan(v, system, t, func(r materializer.KeyedRow) error {
			key := make([]datum.Value, len(table.Schema().Key))
			for i := range key {
				key[i] = r.Row.Column(i)
			}
			m, err := table.KeyMutation(mutation.Remove, key)
			m.Miss = mutation.Skip
			if system == catalog.SystemFlushed { // if a flush commits meanwhile, Tables must find its files
				m.Version = int64(r.Version)
			}
			ms = append(ms, m)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return batchesOf(ms, limit), nil
}

// batchesOf divides mutations into batches of about limit bytes.
func batchesOf(ms []mutation.Mutation, limit int) (batches []*mutation.Batch) {
	for len(ms) > 0 {
		n := fitting(ms, limit)
		batches, ms = append(batches, newBatch(ms[:n])), ms[n:]
	}
	return batches
}

// renumber returns the mutations that give the manifest of t its next number, which tells readers
// that it has changed. flushed is as in Commit, and may be nil.
func renumber(v *materializer.View, t *catalog.Table, flushed map[log.PartitionID]log.Offset) ([]mutation.Mutation, error) {
	last, err := Version(v, t.ID)
	if err != nil {
		return nil, err
	}
	return (&Commit{Table: t, Flush: last + 1, Flushed: flushed}).flushed(v)
}
