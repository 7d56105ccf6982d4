package undo

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// This file restores rows and columns from before a change of the primary key; see catalog.Predecessor.

// completeKey prepares the values of a row that was deleted from a predecessor of t. It reports whether
// they have a key.
func completeKey(t *catalog.Table, values []datum.Value, deletion *row.Change) bool {
	s := t.Schema()
	for i := range values {
		switch {
		case !values[i].IsNull():
		case catalog.IsHiddenKey(&s.Columns[i]):
			values[i] = hiddenKeyOf(deletion)
		case s.IsKey(i):
			return false
		}
	}
	return true
}

// hiddenKeyOf returns a UUID of version 7 that depends only on a deletion, so that a repeated statement
// does not restore the row twice.
func hiddenKeyOf(deletion *row.Change) datum.Value {
	id := sha256.Sum256(fmt.Append(nil, deletion.Partition, deletion.Offset))
	binary.BigEndian.PutUint64(id[:], uint64(deletion.Timestamp/1000)<<16|0x7000|uint64(id[7]))
	id[8] = id[8]&0x3f | 0x80
	return datum.UUIDOf([16]byte(id[:]))
}

// keyChange is one replacement of a table with a copy.
type keyChange struct {
	old, next *catalog.Table
	back      *catalog.KeyMap // nil after DROP COLUMN _key
}

// originalRows is formerRows for a column that a predecessor of t has lost.
func (s *Undoer) originalRows(ctx context.Context, v *materializer.View, t *catalog.Table, p log.PartitionID, column *materializer.DroppedColumn,
	visit func(key, raw []byte) error,
) error {
	var changes []keyChange
	for next := t; next.ID != column.Table.ID; {
		old := v.Catalog().DroppedTable(next.Predecessor().Table)
		changes, next = append(changes, keyChange{old, next, catalog.NewKeyMap(next, old)}), old
	}
	for r, err := range v.Scan(t, p, storage.Range{}) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		c, err := s.original(ctx, v, changes, versionOf(log.Partition{Table: t.ID, ID: p}, &r))
		if err == nil {
			c, err = s.rewind(ctx, c, func(c *row.Change) bool { return writtenUpTo(c.New, column.Version) })
		}
		if err == nil {
			err = visit(r.Key, c.New)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func versionOf(p log.Partition, r *materializer.KeyedRow) row.Change {
	return row.Change{Partition: p, Offset: r.Version, Key: r.Key, New: r.Raw}
}

// original returns the last version that a row had before some changes of the key, the latest of which
// comes first. Its New is nil if the row is newer.
func (s *Undoer) original(ctx context.Context, v *materializer.View, changes []keyChange, c row.Change) (_ row.Change, err error) {
	for _, k := range changes {
		if c, err = s.rewind(ctx, c, k.next.IsCopied); err != nil || c.New == nil {
			return c, err
		}
		at, err := k.source(v, c.New)
		if err != nil {
			return c, err
		}
		r, err := v.Row(k.old, at.Partition.ID, []byte(at.Key))
		if err != nil {
			return c, err
		}
		c = versionOf(at.Partition, &r)
	}
	return c, nil
}

// source returns the address of the row of which raw is the copy.
func (k keyChange) source(v *materializer.View, raw []byte) (at mutation.Address, _ error) {
	if at, ok := k.back.Address(raw); ok {
		return at, nil
	}
	r, err := k.next.DecodeRow(raw)
	added := k.old.AddedPrimaryKey()
	if err != nil || added == nil {
		return at, cmp.Or[error](err, errErased)
	}
	value, err := k.next.ValueOf(added, &r, nil)
	if err != nil {
		return at, err
	}
	for e, err := range v.Entries(k.old, &catalog.Index{ID: added.ID}, 0, storage.Range{Start: value.Prefix, End: storage.After(value.Prefix)}) {
		if err != nil {
			return at, err
		}
		at = k.old.Holder(e.Value)
	}
	return at, nil
}

// rewind returns the last version of a row up to c that is wanted. Its New is nil if there is none.
func (s *Undoer) rewind(ctx context.Context, c row.Change, wanted func(*row.Change) bool) (_ row.Change, err error) {
	for err == nil && len(c.New) > 0 && !wanted(&c) {
		err = s.eachChange(ctx, c.Partition, c.Offset, c.Offset+1, func(logged *row.Change) error {
			if c.Offset, c.New = logged.Previous, nil; logged.Op == row.Updated {
				c.New = logged.Old
			}
			return nil
		})
	}
	return c, err
}

// isFree reports whether no row of t has a key.
func isFree(v *materializer.View, t *catalog.Table, p log.PartitionID, key []byte) (bool, error) {
	_, err := v.Row(t, p, key)
	if problem.Is(err, problem.KeyNotFound) {
		return true, nil
	}
	return false, err
}

// hasConvertedKey reports whether earlier, which presents a stored table, casts the values of a key column.
func hasConvertedKey(stored, earlier *catalog.Table) bool {
	return !slices.EqualFunc(stored.Versions[0].Columns, earlier.Versions[0].Columns, func(a, b row.Column) bool { return a.ID == b.ID })
}
