package catalogstore

import (
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// SourcePartitions returns the partitions whose rows make up the catalog, in the order of loading.
func SourcePartitions() []log.Partition {
	first := []log.TableID{catalog.SystemAddedGroups, catalog.SystemNamespaces, catalog.SystemSchemaHistory, catalog.SystemTables, catalog.SystemViews, catalog.SystemCredentials, catalog.SystemSequences}
	var all []log.Partition
	for _, t := range append(first, catalog.RightsTables...) {
		all = append(all, log.Partition{Table: t})
	}
	return append(all, log.Partition{Table: catalog.SystemTypes}, log.Partition{Table: catalog.SystemDroppedTables}, log.Partition{Table: catalog.SystemObjects})
}

// Loader builds a Catalog from the stored rows of its system tables.
type Loader struct{ builder catalog.Builder }

// NewLoader returns a Loader that builds a catalog with the given version. empty is a result of
// catalog.New or catalog.NewCopies.
func NewLoader(empty *catalog.Catalog, version uint64) Loader {
	b := catalog.NewBuilder(empty)
	b.SetVersion(version)
	return Loader{b}
}

// Catalog returns the result. Add must not be called afterwards.
func (l Loader) Catalog() *catalog.Catalog { return l.builder.Catalog() }

// Add adds a stored row of a system table. It skips the checks that were made when the row was
// applied.
func (l Loader) Add(table log.TableID, encodedKey []byte, r row.Stored) error {
	b, c := l.builder, l.Catalog()
	key, err := row.DecodeKey(c.TableByID(table).Schema(), encodedKey)
	if err != nil {
		return err
	}
	switch table {
	case catalog.SystemNamespaces:
		return applyNamespace(b, key, r.Raw)
	case catalog.SystemAddedGroups:
		return applyGroup(b, r.Raw)
	case catalog.SystemDefinitions:
		_, err := applyCopy(b, r.Raw)
		return err
	case catalog.SystemDroppedTables:
		_, err := putDropped(b, log.TableID(key[0].Int()), r.Raw)
		return err
	case catalog.SystemObjects:
		o, err := decodeObject(c, r.Raw)
		if err == nil {
			b.PutObject(o)
		}
		return err
	case catalog.SystemTypes:
		e, err := decodeEnum(c, r.Raw)
		if err == nil {
			b.PutEnum(e)
		}
		return err
	case catalog.SystemSequences:
		q, _, err := decodeJSON[catalog.Sequence](c.TableByID(catalog.SystemSequences), r.Raw)
		if err == nil {
			b.PutSequence(q)
		}
		return err
	case catalog.SystemSchemaHistory:
		b.AssignID(log.TableID(key[0].Int()))
		return nil
	case catalog.SystemCredentials:
		return applyCredential(b, key, r.Raw)
	case catalog.SystemViews:
		v, _, err := decodeJSON[catalog.StoredView](c.TableByID(catalog.SystemViews), r.Raw)
		if err == nil {
			b.PutView(v)
		}
		return err
	}
	if catalog.IsRightsTable(table) {
		next, err := changedRights(c, table, key, r.Raw)
		b.SetRights(next)
		return err
	}
	t, err := decodeDefinition(c.TableByID(catalog.SystemTables), r.Raw)
	if err != nil {
		return err
	}
	if len(t.Versions) == 0 {
		return fmt.Errorf("definition of %s: %w", t.QualifiedName(), row.ErrDamaged)
	}
	b.PutTable(t, r.Version)
	return nil
}
