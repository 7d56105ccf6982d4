package retention

import (
	"context"
	"math"
	"time"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// undoStart returns the time in microseconds after which drops can still be undone.
func (r *Enforcer) undoStart() int64 {
	if r.options.UndoPeriod == 0 || r.options.AnyDiskFull() {
		return math.MaxInt64
	}
	return r.options.ExpiryTime() - r.options.UndoPeriod.Microseconds()
}

// ExpireDropped deletes the dropped tables whose period has ended, and all of them if a disk is full.
// While expiry is paused, it deletes only those that were dropped since, to free a full disk.
func (r *Enforcer) ExpireDropped(ctx context.Context) error {
	start, full := r.undoStart(), r.options.AnyDiskFull()
	return r.options.Garbage.ClearDropped(ctx, func(t *catalog.Table) bool {
		if t.IsReplaced() {
			return r.precedesHistory(t)
		}
		at := r.node.Log.Corrected(t.Dropped.At)
		if r.node.Held(t.Created) {
			return full && at > r.options.ExpiryTime()
		}
		return at <= start
	})
}

// precedesHistory reports whether the history of a table no longer reaches back to its predecessor old.
func (r *Enforcer) precedesHistory(old *catalog.Table) bool {
	t := r.node.State.Catalog().Latest(old)
	return t != nil && t.Options.History > 0 && !r.node.Held(t.Created) &&
		r.node.Log.Corrected(old.Dropped.At) <= r.node.Now()-time.Duration(t.Options.History).Microseconds()
}

// keepDroppedColumns keeps the changes in the log whose old rows UNDROP COLUMN may need.
func (r *Enforcer) keepDroppedColumns(v *materializer.View, t *catalog.Table, logs []*partitionLog) error {
	columns, err := v.DroppedColumns(t, r.undoStart())
	if err != nil || len(columns) == 0 {
		return err
	}
	for _, l := range logs {
		first, _, err := r.node.Log.OffsetAtTime(l.id, columns[len(columns)-1].At)
		if err != nil {
			return err
		}
		l.to = min(l.to, first)
	}
	return nil
}
