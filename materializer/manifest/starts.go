package manifest

import (
	"cmp"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/logstart"
	"kalamlog.dev/kalam/materializer/mutation"
)

// MoveStarts returns a batch that deletes what lies before the given starts from the log of t. It
// is refused (VersionConflict) if somebody else has moved one of them since v. now is in
// microseconds.
func MoveStarts(v *materializer.View, t *catalog.Table, starts map[log.PartitionID]log.Start, now int64) (*mutation.Batch, error) {
	return withStarts(nil, v, t, starts, now, func(s *logstart.Record, to log.Start) {
		s.Start = to
		if !catalog.KeepsLog(t.ID) {
			s.Expired = s.Offset
		}
	})
}

// Discard returns a batch that deletes what lies before the given starts from the log of a stream,
// although it is not flushed. The changes count as flushed and expired. Older data files keep their
// rows. The batch makes flushes fail that were planned before it.
func Discard(v *materializer.View, t *catalog.Table, starts map[log.PartitionID]log.Start, now int64) (*mutation.Batch, error) {
	flushed := map[log.PartitionID]log.Offset{}
	for p, s := range starts {
		flushed[p] = s.Offset
	}
	ms, err := renumber(v, t, flushed)
	if err != nil {
		return nil, err
	}
	return withStarts(ms, v, t, starts, now, func(s *logstart.Record, to log.Start) { s.Start, s.Expired = to, to.Offset })
}

// withStarts returns a batch of ms and a change to system.log_starts for each partition in to.
func withStarts[T any](ms []mutation.Mutation, v *materializer.View, t *catalog.Table, to map[log.PartitionID]T, now int64,
	change func(*logstart.Record, T),
) (*mutation.Batch, error) {
	for _, p := range slices.Sorted(maps.Keys(to)) {
		row, err := current(v, catalog.SystemLogStarts, bigint(int64(t.ID)), integer(int64(p)))
		if err != nil {
			return nil, err
		}
		var s logstart.Record
		if row != nil {
			_, s = logstart.Decode(row.Row)
		}
		change(&s, to[p])
		m, err := put(v, catalog.SystemLogStarts, row, logstart.Row(log.Partition{Table: t.ID, ID: p}, s, now)...)
		if err != nil {
			return nil, err
		}
		ms = append(ms, m)
	}
	return newBatch(ms), nil
}

// maxRedated limits the size of a batch of Redate.
const maxRedated = 1000

// Redate returns a batch that replaces File.Created of t's files by the corrected time, or nil if
// no time changes. The batch skips files that were removed since v.
func Redate(v *materializer.View, t *catalog.Table, corrected func(int64) int64) (*mutation.Batch, error) {
	var ms []mutation.Mutation
	err := scan(v, catalog.SystemDataFiles, t.ID, func(r materializer.KeyedRow) error {
		stored := r.Row.Column(fileCreated).Int()
		created := corrected(stored)
		if created == stored || len(ms) == maxRedated {
			return nil
		}
		values := r.Row.Values()
		values[fileCreated] = datum.IntOf(datum.TimestampTZ, created)
		m, err := put(v, catalog.SystemDataFiles, &r, values...)
		m.Miss = mutation.Skip
		ms = append(ms, m)
		return err
	})
	if err != nil || len(ms) == 0 {
		return nil, err
	}
	return newBatch(ms), nil
}

// Expire takes the oldest flushes of a stream out of its manifest: those committed before created
// (microseconds) whose changes are no longer in the log either. It returns a batch and the files
// that no manifest names once it is applied; none if nothing has expired. The batch is refused if
// the manifest has changed since v, and makes flushes fail that were planned before it.
func Expire(v *materializer.View, t *catalog.Table, created, now int64) (*mutation.Batch, []File, error) {
	files, err := Files(v, t.ID)
	if err != nil {
		return nil, nil, err
	}
	starts := map[log.PartitionID]log.Offset{}
	for p := range t.Partitions {
		s, err := v.Start(log.Partition{Table: t.ID, ID: log.PartitionID(p)})
		if err != nil {
			return nil, nil, err
		}
		starts[log.PartitionID(p)] = s.Offset
	}
	gone := expired(files, starts, created)
	if len(gone) == 0 {
		return nil, nil, nil
	}
	b, err := expiry(v, t, gone, now)
	return b, gone, err
}

// expired returns the files of the leading flushes of which nothing is needed any more.
func expired(files []File, starts map[log.PartitionID]log.Offset, created int64) []File {
	files = slices.Clone(files)
	slices.SortStableFunc(files, func(a, b File) int { return cmp.Compare(a.Flush, b.Flush) })
	for i := range files {
		f := &files[i]
		needed := f.Created >= created
		for p, r := range f.Offsets {
			needed = needed || r.Last >= starts[p]
		}
		if needed { // and so are the other files of its flush
			return slices.DeleteFunc(files[:i], func(other File) bool { return other.Flush == f.Flush })
		}
	}
	return files
}

func expiry(v *materializer.View, t *catalog.Table, gone []File, now int64) (*mutation.Batch, error) {
	ms, err := renumber(v, t, nil)
	if err != nil {
		return nil, err
	}
	ends := map[log.PartitionID]log.Offset{}
	for i := range gone {
		m, err := removal(v, t, &gone[i])
		if err != nil {
			return nil, err
		}
		ms = append(ms, m)
		for p, r := range gone[i].Offsets {
			ends[p] = max(ends[p], r.Last+1)
		}
	}
	return withStarts(ms, v, t, ends, now, func(s *logstart.Record, end log.Offset) { s.Expired = max(s.Expired, end) })
}
