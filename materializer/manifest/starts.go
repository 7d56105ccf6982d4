package manifest

import (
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

// Expire takes those of the oldest runs of a stream out of its manifest that have only rows before the
// cutoffs, which must not lie after the starts of the log. It returns a batch and the files that no
// manifest names once it is applied; none if nothing has expired. The batch is refused if the manifest
// has changed since v, and makes flushes fail that were planned before it.
func Expire(v *materializer.View, t *catalog.Table, runs []Run, before Cutoffs, now int64) (*mutation.Batch, []File, error) {
	var gone []File
	for i := range runs {
		if !before.Cover(&runs[i]) {
			break
		}
		gone = append(gone, runs[i].Files...)
	}
	if len(gone) == 0 {
		return nil, nil, nil
	}
	b, err := expiry(v, t, gone, now)
	return b, gone, err
}

func expiry(v *materializer.View, t *catalog.Table, gone []File, now int64) (*mutation.Batch, error) {
	ms, err := renumber(v, t, nil)
	if err != nil {
		return nil, err
	}
	ends := Cutoffs{}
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
	return withExpired(ms, v, t, ends, now)
}

// withExpired returns a batch of ms that also records that no data file has the rows before the cutoffs.
func withExpired(ms []mutation.Mutation, v *materializer.View, t *catalog.Table, before Cutoffs, now int64) (*mutation.Batch, error) {
	return withStarts(ms, v, t, before, now, func(s *logstart.Record, end log.Offset) { s.Expired = max(s.Expired, end) })
}
