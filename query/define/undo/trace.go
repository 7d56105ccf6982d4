package undo

import (
	"cmp"
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// trace follows the rows of a partition back to their last versions that have a dropped column.
type trace struct {
	*Undoer
	table     *catalog.Table
	partition log.Partition
	column    *materializer.DroppedColumn
	visit     func(key, raw []byte) error

	// The offsets of the changes that the rows have reached. Going backward needs only one bit per row.
	newer    *roaring64.Bitmap // were written without the column
	inserted *roaring64.Bitmap // the same, and have no previous version
}

// formerRows visits, for each current row of a partition, its last version that has a dropped column.
// That version is nil for a row that was first inserted later.
func (s *Undoer) formerRows(ctx context.Context, v *materializer.View, t *catalog.Table, p log.Partition, column *materializer.DroppedColumn,
	visit func(key, raw []byte) error,
) (err error) {
	if t.Evicts { // a data file does not tell in which schema an event was written
		return problem.New(problem.Unsupported, "a column of %s cannot be restored, because the table has had local_retention", t.QualifiedName()).
			WithHint("restore a backup")
	}
	tr := trace{Undoer: s, table: t, partition: p, column: column, visit: visit, newer: roaring64.New(), inserted: roaring64.New()}
	for r, err := range v.Scan(t, p.ID, storage.Range{}) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if err := tr.reach(r.Key, r.Raw, r.Version); err != nil {
			return err
		}
	}
	for err == nil && !tr.newer.IsEmpty() {
		err = tr.traceBack(ctx)
		if err == nil && tr.newer.IsEmpty() && !tr.inserted.IsEmpty() {
			err = tr.crossDeletions(ctx)
		}
	}
	return err
}

// reach visits the version of a row that was written at an offset, or else notes it for traceBack.
func (t *trace) reach(key, raw []byte, at log.Offset) error {
	if writtenUpTo(raw, t.column.Version) {
		return t.visit(key, raw)
	}
	t.newer.Add(uint64(at))
	return nil
}

// traceWindow is the number of changes that traceBack reads at a time.
const traceWindow = 4096

// traceBack replaces the highest offsets in newer with those of their previous changes, until it reaches
// an insertion or a row for visit.
func (t *trace) traceBack(ctx context.Context) error {
	type link struct {
		previous               log.Offset
		updates, wasOld, isOld bool
	}
	p, newer, last := t.partition, t.newer, t.column.Version
	end := log.Offset(newer.Maximum()) + 1
	from := max(end-min(end, traceWindow), t.Log.Start(p))
	var links []link
	err := t.eachChange(ctx, p, from, end, func(c *row.Change) error {
		links = append(links, link{c.Previous, c.Op == row.Updated, writtenUpTo(c.Old, last), writtenUpTo(c.New, last)})
		return nil
	})
	if err != nil || len(links) == 0 {
		return cmp.Or[error](err, errErased)
	}
	found := make([]bool, len(links))
	for i, l := range slices.Backward(links) {
		switch {
		case !newer.CheckedRemove(uint64(from) + uint64(i)):
		case l.isOld: // a purge has rewritten the row without a change
			return errErased
		case l.wasOld:
			found[i] = true
		case l.updates:
			newer.Add(uint64(l.previous))
		default:
			t.inserted.Add(uint64(from) + uint64(i))
		}
	}
	return t.eachChange(ctx, p, from, end, func(c *row.Change) error {
		if !found[c.Offset-from] {
			return nil
		}
		return t.visit(c.Key, c.Old)
	})
}

// crossDeletions empties inserted. A row that was deleted and then inserted with the same values, as
// UNDROP ROWS does, continues with its deleted version. It holds a digest of each deleted key.
func (t *trace) crossDeletions(ctx context.Context) error {
	from, _, err := t.Log.OffsetAtTime(t.partition, t.column.At-t.Period.Microseconds())
	if err != nil {
		return err
	}
	from = min(from, log.Offset(t.inserted.Minimum()))
	deletions := map[keyDigest]log.Offset{}
	err = t.eachChange(ctx, t.partition, from, log.Offset(t.inserted.Maximum())+1, func(c *row.Change) error {
		if c.Op == row.Deleted {
			deletions[digestOf(c.Key)] = c.Offset
		}
		if !t.inserted.Contains(uint64(c.Offset)) {
			return nil
		}
		at, ok := deletions[digestOf(c.Key)]
		if !ok {
			return t.visit(c.Key, nil)
		}
		return t.eachChange(ctx, t.partition, at, at+1, func(deletion *row.Change) error {
			same, err := haveSameValues(t.table, deletion.Old, c.New)
			if err != nil {
				return err
			}
			if !same {
				return t.visit(c.Key, nil)
			}
			return t.reach(c.Key, deletion.Old, deletion.Previous)
		})
	})
	t.inserted.Clear()
	return err
}

// haveSameValues reports whether two versions of a row agree in the columns that the earlier one has.
func haveSameValues(t *catalog.Table, earlier, later []byte) (bool, error) {
	if len(earlier) == 0 || len(later) == 0 { // a purge has erased it
		return false, nil
	}
	version, errVersion := row.SchemaVersion(earlier)
	a, errEarlier := t.DecodeRow(earlier)
	b, errLater := t.DecodeRow(later)
	if err := cmp.Or(errVersion, errEarlier, errLater); err != nil {
		return false, err
	}
	for i, c := range t.Schema().Columns {
		if t.SchemaAt(version).ColumnByID(c.ID) >= 0 && datum.Compare(a.Column(i), b.Column(i)) != 0 {
			return false, nil
		}
	}
	return true, nil
}

// writtenUpTo reports whether raw is a row with a schema version up to last.
func writtenUpTo(raw []byte, last uint32) bool {
	if len(raw) == 0 {
		return false
	}
	version, err := row.SchemaVersion(raw)
	return err == nil && version <= last
}
