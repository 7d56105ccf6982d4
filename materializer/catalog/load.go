package catalog

import (
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// SourcePartitions returns the partitions whose rows make up the catalog, in the order of loading.
func SourcePartitions() []log.Partition {
	all := []log.Partition{{Table: SystemNamespaces}, {Table: SystemSchemaHistory}, {Table: SystemTables}, {Table: SystemViews}, {Table: SystemCredentials}}
	all = append(all, log.Partition{Table: SystemSequences})
	for _, t := range rightsTables {
		all = append(all, log.Partition{Table: t})
	}
	return append(all, log.Partition{Table: SystemTypes})
}

// Loader builds a Catalog from the stored rows of its system tables.
type Loader struct{ catalog *Catalog }

// NewLoader returns a Loader that builds a catalog with the given version. It takes ownership of
// empty, which is a result of New or NewCopies.
func NewLoader(empty *Catalog, version uint64) Loader {
	empty.version = version
	return Loader{empty}
}

// Catalog returns the result. Add must not be called afterwards.
func (l Loader) Catalog() *Catalog { return l.catalog }

// Add adds a stored row of a system table. It skips the checks that were made when the row was
// applied.
func (l Loader) Add(table log.TableID, key []byte, r row.Stored) error {
	c := l.catalog
	switch table {
	case SystemNamespaces:
		return c.applyNamespace(key, r.Raw)
	case SystemDefinitions:
		_, err := c.applyCopy(r.Raw)
		return err
	case SystemTypes:
		return c.loadEnum(r.Raw)
	case SystemSequences:
		q, err := c.decodeSequence(r.Raw)
		if err == nil {
			c.sequences.put(q)
		}
		return err
	case SystemSchemaHistory:
		return c.applyHistory(key)
	case SystemCredentials:
		return c.applyCredential(key, r.Raw)
	case SystemViews:
		v, err := decodeView(c.TableByID(SystemViews), r.Raw)
		if err == nil {
			c.views.Set(nameKey(v.Namespace, v.Name), v)
		}
		return err
	}
	if isRights(table) {
		return c.applyRights(table, key, r.Raw)
	}
	t, err := decodeDefinition(c.TableByID(SystemTables), r.Raw)
	if err != nil {
		return err
	}
	t.defined = r.Version
	if len(t.Versions) == 0 {
		return fmt.Errorf("definition of %s: %w", t.QualifiedName(), row.ErrDamaged)
	}
	t.Prepare()
	c.tables.put(t)
	c.assign(t.ID)
	return nil
}
