package align

import (
	"cmp"
	"context"
	"iter"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Rewind is a table that must be read without its last changes.
type Rewind struct {
	Table *catalog.Table
	Ends  []log.Offset // of the changes that remain

	log     *log.Log
	present []log.Offset
}

// Between returns the Rewind of a table from a recent position to earlier ends. The error is ErrLags if these
// are unknown.
func Between(ctx context.Context, l *log.Log, t *catalog.Table, ends []log.Offset, at log.Position) (Rewind, error) {
	if err := l.Wait(ctx, at); err != nil || ends == nil {
		return Rewind{}, cmp.Or(err, ErrLags)
	}
	present, err := l.EndsAt(t.ID, t.Partitions, at)
	return Rewind{Table: t, Ends: ends, log: l, present: present}, lagsIfTrimmed(err)
}

// Len returns the number of changes to hide.
func (r *Rewind) Len() (n int) {
	for i, end := range r.Ends {
		n += int(r.present[i] - end)
	}
	return n
}

// Undo yields each replaced row with its own offset, and a deletion for each insert. The first change of a
// key is the valid one. The rows have their own Timestamp and Op only with originals, which is slower.
func (r *Rewind) Undo(originals bool) iter.Seq2[row.Change, error] {
	return func(yield func(row.Change, error) bool) {
		for i, end := range r.Ends {
			for c, err := range Changes(r.log, partitionOf(r.Table, i), end, r.present[i]) {
				if c.Op != row.Inserted && c.Previous >= end && err == nil {
					continue
				}
				if err == nil {
					c, err = r.inverse(c, originals)
				}
				if !yield(c, err) || err != nil {
					return
				}
			}
		}
	}
}

func (r *Rewind) inverse(c row.Change, original bool) (row.Change, error) {
	switch {
	case c.Op == row.Inserted:
		c.Op, c.Old, c.New = row.Deleted, c.New, nil
	case original:
		for previous, err := range Changes(r.log, c.Partition, c.Previous, c.Previous+1) {
			return previous, err
		}
		return c, ErrLags
	default:
		c.Op, c.Offset, c.Schema, c.New = row.Updated, c.Previous, c.OldSchema, c.Old
	}
	return c, nil
}
