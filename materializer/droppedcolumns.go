package materializer

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// DroppedColumn is a column that was dropped, or replaced by a conversion. Each row keeps its value
// until it is next changed, and the log then has the value in the old row of that change.
type DroppedColumn struct {
	row.Column
	Version uint32         // the last schema version of Table that has it
	Table   *catalog.Table // the stored table that has lost it, which can be a predecessor
	At      int64          // microseconds
}

// DroppedColumns returns the columns that t has lost after a time in microseconds, the latest first.
// It returns none for a table whose rows cannot be updated.
func (v *View) DroppedColumns(t *catalog.Table, since int64) (all []DroppedColumn, _ error) {
	for ; t != nil; t = v.catalog.DroppedTable(t.Predecessor().Table) {
		own, err := v.ownDroppedColumns(t, since)
		if err != nil {
			return nil, err
		}
		all = append(all, own...)
	}
	return all, nil
}

func (v *View) ownDroppedColumns(t *catalog.Table, since int64) (all []DroppedColumn, _ error) {
	const createdColumn = 3
	if len(t.Versions) == 1 || validate.Keyable(t) != nil || identity.IsTemporary(t.Namespace) {
		return nil, nil
	}
	for i, s := range slices.Backward(t.Versions[:len(t.Versions)-1]) {
		next := t.Versions[i+1]
		for _, c := range s.Columns {
			if next.ColumnByID(c.ID) >= 0 {
				continue
			}
			r, err := v.schemaRecord(t, next.Version)
			if problem.Is(err, problem.KeyNotFound) { // the table's Raft group is ahead of the catalog
				continue
			}
			if err != nil || r.Timestamp <= since {
				return all, err
			}
			all = append(all, DroppedColumn{c, s.Version, t, min(r.Timestamp, r.Row.Column(createdColumn).Int())})
		}
	}
	return all, nil
}

// SchemaTime returns when a schema version of t was committed, in microseconds. t can be from Catalog.Earlier.
func (v *View) SchemaTime(t *catalog.Table, version uint32) (int64, error) {
	if kept := v.catalog.DroppedTable(t.ID); kept != nil && version > kept.Schema().Version {
		if next := v.catalog.StoredTable(kept.Dropped.Successor); next != nil {
			return v.SchemaTime(next, version-kept.Schema().Version)
		}
	}
	r, err := v.schemaRecord(t, version)
	if err != nil {
		return 0, err
	}
	return r.Timestamp, nil
}

func (v *View) schemaRecord(t *catalog.Table, version uint32) (none KeyedRow, _ error) {
	key, err := row.EncodeKey(nil, []datum.Value{datum.IntOf(datum.BigInt, int64(t.ID)), datum.IntOf(datum.Integer, int64(version))})
	if err != nil {
		return none, err
	}
	return v.Row(v.catalog.TableByID(catalog.SystemSchemaHistory), 0, key)
}
