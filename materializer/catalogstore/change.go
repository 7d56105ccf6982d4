// Package catalogstore builds catalogs from the rows of the system tables that store them. Apply returns
// the catalog that follows one change, and a Loader rebuilds the catalog at startup. Other functions
// report what proposed mutations would change. The package performs no I/O.
package catalogstore

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// Apply returns the catalog that results from a change to one of its system tables, and the ID of
// the table whose definition changed, or 0 if none did. A *problem.Error explains why the result
// would be inconsistent. The materializer then rejects the batch, so no writer can store a
// definition that cannot be loaded at the next start.
func Apply(c *catalog.Catalog, change *row.Change) (_ *catalog.Catalog, changed log.TableID, err error) {
	key, err := row.DecodeKey(c.TableByID(change.Partition.Table).Schema(), change.Key)
	if err != nil {
		return nil, 0, err
	}
	b := catalog.NewBuilder(c)
	if !c.IsPrivate() {
		b.CountChange(isTemporaryRow(c, change.Partition.Table, change.Key))
	}
	switch change.Partition.Table {
	case catalog.SystemNamespaces:
		err = applyNamespace(b, key, change.New)
	case catalog.SystemTables:
		changed, err = applyTable(b, key, change)
	case catalog.SystemDroppedTables:
		changed = log.TableID(key[0].Int())
		err = applyDropped(b, changed, change.New)
	case catalog.SystemSchemaHistory:
		b.AssignID(log.TableID(key[0].Int()))
	case catalog.SystemViews:
		err = applyView(b, key, change.New)
	case catalog.SystemRoles, catalog.SystemRoleMembers, catalog.SystemGrants, catalog.SystemPolicies, catalog.SystemTokens, catalog.SystemACLs:
		err = changeRights(b, change.Partition.Table, key, change.New)
	case catalog.SystemObjects:
		err = applyObject(b, uint32(key[0].Int()), change.New)
	case catalog.SystemAddedGroups:
		changed, err = catalog.SystemDefinitions, applyGroup(b, change.New) // the second group creates that table
	case catalog.SystemTypes:
		err = applyEnum(b, key, change.New)
	case catalog.SystemSequences:
		err = applySequence(b, key, change.New)
	case catalog.SystemCredentials:
		err = applyCredential(b, key, change.New)
	case catalog.SystemDefinitions:
		changed, err = applyCopy(b, change.New)
	}
	if err != nil {
		return nil, 0, err
	}
	if !c.IsPrivate() && markPersonal(c, b.Catalog(), change.Partition.Table, key) {
		b.CountPersonal()
	}
	return b.Catalog(), changed, nil
}

// applyNamespace adds the namespace with the given key, or drops it if raw is nil.
func applyNamespace(b catalog.Builder, key []datum.Value, raw []byte) error {
	c := b.Catalog()
	name := key[0].Str()
	if raw != nil {
		if c.HasNamespace(name) {
			return problem.New(problem.DuplicateNamespace, "schema %q already exists", name)
		}
		b.AddNamespace(name)
		return validate.Name("schema", name)
	}
	if kind := contentOf(c, name); kind != "" {
		return problem.New(problem.DependentObjects, "schema %q still holds %s", name, kind).WithHint("drop them first, or use CASCADE")
	}
	b.RemoveNamespace(name)
	return checkNoGrants(c, rights.Object{Schema: name})
}

// contentOf returns a kind of objects that a namespace holds, or "" if it is empty.
func contentOf(c *catalog.Catalog, namespace string) string {
	switch {
	case len(c.SequencesIn(namespace)) > 0:
		return "sequences"
	case len(slices.Collect(c.TablesIn(namespace))) > 0:
		return "tables"
	case slices.ContainsFunc(c.StoredViews(), func(v *catalog.StoredView) bool { return v.Namespace == namespace }):
		return "views"
	case len(c.Types().EnumsIn(namespace)) > 0:
		return "types"
	case len(c.Objects().In(namespace)) > 0:
		return string(c.Objects().In(namespace)[0].Kind) + "s"
	}
	return ""
}

// applyTable adds, replaces or drops the table in a change of system.tables, and returns its ID.
func applyTable(b catalog.Builder, key []datum.Value, change *row.Change) (log.TableID, error) {
	c := b.Catalog()
	namespace, name := key[0].Str(), key[1].Str()
	old := c.TableNamed(namespace, name)
	if change.New == nil {
		dropped := log.TableID(0) // remains 0 if the table has been renamed
		if old != nil {
			dropped = old.ID
			b.RemoveTable(dropped)
			if err := checkNoGrants(c, old.Object()); err != nil {
				return 0, err
			}
		}
		return dropped, validate.Unused(c, namespace+"."+name)
	}
	t, err := decodeDefinition(c.TableByID(catalog.SystemTables), change.New)
	if err != nil {
		return 0, problem.New(problem.InvalidDefinition, "a definition that does not decode").Because(err)
	}
	if same := c.StoredTable(t.ID); old == nil && same != nil && t.Revision == same.Revision+1 {
		old = same // a rename or a restore; the former row is removed next
	}
	if err := checkTable(c, old, t); err != nil {
		return 0, err
	}
	b.PutTable(t, change.Offset)
	return t.ID, nil
}

// checkTable verifies that t may replace old, which is nil for a new table.
func checkTable(c *catalog.Catalog, old, t *catalog.Table) error {
	if !c.HasNamespace(t.Namespace) {
		return problem.New(problem.UnknownNamespace, "schema %q does not exist", t.Namespace)
	}
	if t.Namespace == catalog.SystemNamespace || t.ID < catalog.FirstUserTable {
		return problem.New(problem.Forbidden, "the schema %q belongs to the server", catalog.SystemNamespace)
	}
	if err := validate.Table(t); err != nil {
		return err
	}
	for _, name := range t.IndexNames() {
		if other, _ := c.Index(t.Namespace, name); other != nil && other.ID != t.ID {
			return validate.DuplicateIndex(other, name)
		}
	}
	if c.StoredView(t.Namespace, t.Name) != nil {
		return problem.New(problem.DuplicateTable, "%s is a view", t.QualifiedName())
	}
	if err := cmp.Or(checkGroupOf(c, t), validate.Derived(c, t), checkStorageOf(c, t), checkEnumsOf(c, t), checkSequencesOf(c, t)); err != nil {
		return err
	}
	if old == nil {
		if c.WasAssigned(t.ID) {
			return validate.ConcurrentChange("the catalog was changed at the same time")
		}
		return nil
	}
	return cmp.Or(validate.ViewColumns(c, t.QualifiedName(), t.Schema().ColumnNames()), validate.Replacement(old, t), validate.SourceTypes(c, old, t))
}

// EncodeDefinition returns a row of system.tables.
func EncodeDefinition(t *catalog.Table) ([]datum.Value, error) {
	definition, err := json.Marshal(t)
	if err != nil {
		return nil, fmt.Errorf("encode definition of %s: %w", t.QualifiedName(), err)
	}
	return []datum.Value{
		datum.TextOf(t.Namespace), datum.TextOf(t.Name), datum.IntOf(datum.BigInt, int64(t.ID)), datum.TextOf(string(t.Kind)),
		datum.IntOf(datum.Integer, int64(t.Partitions)), datum.JSONOf(string(definition)), datum.IntOf(datum.TimestampTZ, t.Created),
	}, nil
}

// decodeDefinition decodes a row from EncodeDefinition. system is the table system.tables.
func decodeDefinition(system *catalog.Table, raw []byte) (*catalog.Table, error) {
	t, r, err := decodeJSON[catalog.Table](system, raw)
	if err != nil {
		return nil, err
	}
	if t.Namespace != r.Column(0).Str() || t.Name != r.Column(1).Str() || int64(t.ID) != r.Column(2).Int() || t.Dropped != nil {
		return nil, fmt.Errorf("definition in system.tables belongs to another row: %w", row.ErrDamaged)
	}
	return t, nil
}

// decodeJSON decodes the column "definition" in a row of a system table.
func decodeJSON[T any](system *catalog.Table, raw []byte) (*T, row.Row, error) {
	r, err := system.DecodeRow(raw)
	if err != nil {
		return nil, r, err
	}
	place, _ := system.Schema().Column("definition")
	v, definition := r.Column(place), new(T)
	if v.Kind() != datum.JSON {
		return nil, r, fmt.Errorf("row of %s without definition: %w", system.QualifiedName(), row.ErrDamaged)
	}
	if err := json.Unmarshal([]byte(v.Str()), definition); err != nil {
		return nil, r, fmt.Errorf("definition in %s: %w", system.QualifiedName(), err)
	}
	return definition, r, nil
}

// applyView stores the view defined in raw, or drops the view with the given key if raw is nil.
func applyView(b catalog.Builder, key []datum.Value, raw []byte) error {
	c := b.Catalog()
	name := key[0].Str() + "." + key[1].Str()
	if raw == nil {
		b.RemoveView(key[0].Str(), key[1].Str())
		return cmp.Or(checkNoGrants(c, rights.Object{Schema: key[0].Str(), View: key[1].Str()}), validate.Unused(c, name))
	}
	v, _, err := decodeJSON[catalog.StoredView](c.TableByID(catalog.SystemViews), raw)
	if err != nil || v.QualifiedName() != name {
		return problem.New(problem.InvalidDefinition, "a definition that does not decode").Because(err)
	}
	if err := validate.View(c, v); err != nil {
		return err
	}
	b.PutView(v)
	return nil
}
