package archive

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"sort"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// Detail selects the fields of a change that are read. Files have neither Index nor Batch.
type Detail int

// The levels of detail.
const (
	Timestamps Detail = iota // Partition, Offset and Timestamp
	NewRows                  // all but Old
	BothRows                 // also Old, unless that row has left the history
)

// changeBytes is the approximate size of a change without its rows.
const changeBytes = 128

// Read returns the first changes in [from, end) of a partition that have not been removed, and none
// only if there are none. They take at most about twice maxBytes, unless there is only one. Rows have
// the schema version of their file. The error is problem.Trimmed if from has expired.
func (t *Table) Read(ctx context.Context, p log.PartitionID, from, end log.Offset, d Detail, maxBytes int) ([]row.Change, error) {
	if from < t.expired[p] {
		return nil, problem.New(problem.Trimmed, "offset %d has expired", from)
	}
	if from = t.nextKept(p, from); from >= end {
		return nil, nil
	}
	if from >= t.flushed[p] {
		return t.readLog(p, from, end, maxBytes)
	}
	for n := max(1, maxBytes/max(changeBytes, int(t.rowBytes.Load()*9/8))); ; {
		changes := t.kept(p, from, min(end, t.flushed[p]), n)
		room := maxBytes
		if len(changes) == 1 {
			room = math.MaxInt
		}
		l := lookup{Table: t, partition: p, detail: d, room: room}
		err := l.load(ctx, changes)
		if err == nil && d == BothRows {
			err = l.loadOld(ctx, changes)
		}
		if err == nil {
			if d != Timestamps {
				t.rowBytes.Store(int64((room - l.room) / len(changes)))
			}
			return changes, nil
		} else if !errors.Is(err, errTooLarge) {
			return nil, err
		}
		n = max(1, (min(len(changes), l.rows)-1)/2)
	}
}

// Changes yields the kept changes of a partition from an offset up to the present, with the detail
// NewRows. An error ends it.
func (t *Table) Changes(ctx context.Context, p log.PartitionID, from log.Offset) iter.Seq2[*row.Change, error] {
	const readBytes = 4 << 20
	return func(yield func(*row.Change, error) bool) {
		end := t.archive.options.Log.End(log.Partition{Table: t.definition.ID, ID: p})
		for next := max(from, t.expired[p]); ; {
			changes, err := t.Read(ctx, p, next, end, NewRows, readBytes)
			if err = cmp.Or(err, context.Cause(ctx)); err != nil {
				yield(nil, err)
				return
			}
			for i := range changes {
				if !yield(&changes[i], nil) {
					return
				}
			}
			if len(changes) == 0 {
				return
			}
			next = changes[len(changes)-1].Offset + 1
		}
	}
}

func (t *Table) readLog(p log.PartitionID, from, end log.Offset, maxBytes int) ([]row.Change, error) {
	records, err := t.archive.options.Log.Read(log.Partition{Table: t.definition.ID, ID: p}, from, maxBytes)
	changes := make([]row.Change, min(len(records), int(end-from)))
	for i := range changes {
		if err := changes[i].Decode(&records[i]); err != nil {
			return nil, err
		}
	}
	return changes, err
}

// kept returns up to n changes with only their offsets, of which from is the first.
func (t *Table) kept(p log.PartitionID, from, end log.Offset, n int) []row.Change {
	changes := make([]row.Change, 0, min(n, int(end-from)))
	for at := from; at < end && len(changes) < n; at = t.nextKept(p, at+1) {
		changes = append(changes, row.Change{Offset: at})
	}
	return changes
}

// nextKept returns the first offset from at on that has not been removed.
func (t *Table) nextKept(p log.PartitionID, at log.Offset) log.Offset {
	const shortGap = 256 // is faster to step over than to search
	for range shortGap {
		if !t.removed.Contains(p, at) {
			return at
		}
		at++
	}
	return at + log.Offset(sort.Search(int(t.flushed[p]-at), func(n int) bool {
		return t.removed.CountIn(p, manifest.Range{First: at, Last: at + log.Offset(n)}) <= int64(n)
	}))
}

// AtTime returns the first change before end with a timestamp of at least micros, and the last change
// before that one. Each is nil if there is none, and has only the detail Timestamps.
func (t *Table) AtTime(ctx context.Context, p log.PartitionID, end log.Offset, micros int64) (found, before *row.Change, err error) {
	for from := t.expired[p]; from < end; {
		middle := from + (end-from)/2
		changes, err := t.Read(ctx, p, middle, end, Timestamps, 1)
		switch {
		case err != nil:
			return nil, nil, err
		case len(changes) == 0:
			end = middle
		case t.archive.options.Log.Corrected(changes[0].Timestamp) >= micros:
			found, end = &changes[0], middle
		default:
			before, from = &changes[0], changes[0].Offset+1
		}
	}
	return found, before, nil
}
