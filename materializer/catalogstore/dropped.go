package catalogstore

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
)

// applyDropped applies a change of system.dropped_tables. A batch inserts the row before it removes
// the table from system.tables, and removes the row after it has restored the table.
func applyDropped(b catalog.Builder, id log.TableID, raw []byte) error {
	if raw == nil {
		b.RemoveDropped(id)
		return nil
	}
	t, err := putDropped(b, id, raw)
	if err != nil {
		return err
	}
	if old := b.Catalog().TableByID(id); old == nil || old.Revision != t.Revision {
		return validate.ConcurrentChange("%s was altered at the same time", t.QualifiedName())
	}
	return nil
}

func putDropped(b catalog.Builder, id log.TableID, raw []byte) (*catalog.Table, error) {
	t, _, err := decodeJSON[catalog.Table](b.Catalog().TableByID(catalog.SystemDroppedTables), raw)
	if err != nil || t.ID != id || t.Dropped == nil || len(t.Versions) == 0 {
		return nil, problem.New(problem.InvalidDefinition, "a definition that does not decode").Because(err)
	}
	b.PutTable(t, t.Dropped.Defined)
	return t, nil
}
