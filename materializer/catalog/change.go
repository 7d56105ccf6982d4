package catalog

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// IsCatalogTable reports whether t is one of the system tables that store the catalog.
func IsCatalogTable(t log.TableID) bool {
	return t == SystemNamespaces || t == SystemTables || t == SystemSchemaHistory || t == SystemViews || t == SystemSequences || t == SystemTypes || isRights(t)
}

// Apply returns the catalog that results from a change to one of its system tables, and the ID of
// the table whose definition changed, or 0 if none did. A *problem.Error explains why the result
// would be inconsistent. The materializer then rejects the batch, so no writer can store a
// definition that cannot be loaded at the next start.
func (c *Catalog) Apply(change *row.Change) (n *Catalog, changed log.TableID, err error) {
	n = c.clone()
	if !n.IsPrivate() {
		n.countChange(change)
	}
	switch change.Partition.Table {
	case SystemNamespaces:
		err = n.applyNamespace(change.Key, change.New)
	case SystemTables:
		changed, err = n.applyTable(change)
	case SystemSchemaHistory:
		err = n.applyHistory(change.Key)
	case SystemViews:
		err = n.applyView(change.Key, change.New)
	case SystemRoles, SystemRoleMembers, SystemGrants, SystemPolicies, SystemTokens, SystemACLs:
		err = n.changeRights(change.Partition.Table, change.Key, change.New)
	case SystemTypes:
		err = n.applyEnum(change)
	case SystemSequences:
		err = n.applySequence(change)
	case SystemCredentials:
		err = n.applyCredential(change.Key, change.New)
	case SystemDefinitions:
		changed, err = n.applyCopy(change.New)
	}
	if err != nil {
		return nil, 0, err
	}
	return n, changed, nil
}

// applyNamespace adds the namespace with the given key, or drops it if raw is nil.
func (c *Catalog) applyNamespace(key, raw []byte) error {
	values, err := row.DecodeKey(c.TableByID(SystemNamespaces).Schema(), key)
	if err != nil {
		return err
	}
	name := values[0].Str()
	place, exists := slices.BinarySearch(c.namespaces, name)
	if raw != nil {
		if exists {
			return problem.New(problem.DuplicateNamespace, "schema %q already exists", name)
		}
		c.namespaces = slices.Insert(c.namespaces, place, name)
		return checkName("schema", name)
	}
	if len(c.SequencesIn(name)) > 0 {
		return problem.New(problem.DependentObjects, "schema %q still holds sequences", name).WithHint("drop them first, or use CASCADE")
	}
	for range c.tables.in(name) {
		return problem.New(problem.DependentObjects, "schema %q still holds tables", name).WithHint("drop them first, or use CASCADE")
	}
	for _, v := range c.StoredViews() {
		if v.Namespace == name {
			return problem.New(problem.DependentObjects, "schema %q still holds views", name).WithHint("drop them first, or use CASCADE")
		}
	}
	if len(c.EnumsIn(name)) > 0 {
		return problem.New(problem.DependentObjects, "schema %q still holds types", name).WithHint("drop them first, or use CASCADE")
	}
	c.namespaces = slices.DeleteFunc(c.namespaces, func(n string) bool { return n == name })
	return c.checkNoGrants(rights.Object{Schema: name})
}

// applyTable adds, replaces or drops the table in a change of system.tables, and returns its ID.
func (c *Catalog) applyTable(change *row.Change) (log.TableID, error) {
	values, err := row.DecodeKey(c.TableByID(SystemTables).Schema(), change.Key)
	if err != nil {
		return 0, err
	}
	namespace, name := values[0].Str(), values[1].Str()
	old := c.tables.named(namespace, name)
	if change.New == nil {
		dropped := log.TableID(0) // remains 0 if the table has been renamed
		if old != nil {
			dropped = old.ID
			c.tables.remove(dropped)
			if err := c.checkNoGrants(old.Object()); err != nil {
				return 0, err
			}
		}
		return dropped, c.checkUnused(namespace + "." + name)
	}
	t, err := decodeDefinition(c.TableByID(SystemTables), change.New)
	if err != nil {
		return 0, problem.New(problem.InvalidDefinition, "a definition that does not decode").Because(err)
	}
	if same := c.TableByID(t.ID); old == nil && same != nil && t.Revision == same.Revision+1 {
		old = same // a rename; the row with the old name is removed next
	}
	if err := c.checkTable(old, t); err != nil {
		return 0, err
	}
	t.defined = change.Offset
	t.private, t.isNew = c.IsPrivate(), c.IsPrivate() && c.committed.TableByID(t.ID) == nil
	t.Prepare()
	c.tables.put(t)
	c.assign(t.ID)
	return t.ID, nil
}

// checkTable verifies that t may replace old, which is nil for a new table.
func (c *Catalog) checkTable(old, t *Table) error {
	if !c.HasNamespace(t.Namespace) {
		return problem.New(problem.UnknownNamespace, "schema %q does not exist", t.Namespace)
	}
	if t.Namespace == SystemNamespace || t.ID < FirstUserTable {
		return problem.New(problem.Forbidden, "the schema %q belongs to the server", SystemNamespace)
	}
	if err := t.Validate(); err != nil {
		return err
	}
	for _, name := range t.indexNames() {
		if other, _ := c.Index(t.Namespace, name); other != nil && other.ID != t.ID {
			return duplicateIndex(other, name)
		}
	}
	if c.StoredView(t.Namespace, t.Name) != nil {
		return problem.New(problem.DuplicateTable, "%s is a view", t.QualifiedName())
	}
	if err := cmp.Or(c.checkDerived(t), c.checkStorageOf(t), c.checkEnumsOf(t), c.checkSequencesOf(t)); err != nil {
		return err
	}
	if old == nil {
		if c.wasAssigned(t.ID) {
			return concurrentChange("the catalog was changed at the same time")
		}
		return nil
	}
	if err := c.checkViewColumns(t.QualifiedName(), t.Schema().ColumnNames()); err != nil {
		return err
	}
	return cmp.Or(checkReplacement(old, t), c.checkSourceTypes(old, t))
}

// checkReplacement verifies that t is a valid successor of old. Its schema versions must extend
// those of old, and the properties on which stored rows depend must be unchanged.
func checkReplacement(old, t *Table) error {
	if t.ID != old.ID || t.Kind != old.Kind || t.Partitions != old.Partitions || !slices.Equal(t.Options.PartitionBy, old.Options.PartitionBy) {
		return invalid("the id, type, partitions and partitioning of %s cannot be changed", old.QualifiedName())
	}
	if err := checkTopicReplacement(old, t); err != nil {
		return err
	}
	if len(t.Versions) < len(old.Versions) || t.Revision != 0 && t.Revision != old.Revision+1 {
		return concurrentChange("%s was altered at the same time", old.QualifiedName())
	}
	for i, s := range old.Versions {
		if !sameColumns(s.Columns, t.Versions[i].Columns) {
			return concurrentChange("%s was altered at the same time", old.QualifiedName())
		}
	}
	return cmp.Or(checkIndexedTypes(old, t), checkKeyTypes(old, t))
}

// checkIndexedTypes rejects type changes that would alter the encoding of index entries.
func checkIndexedTypes(old, t *Table) error {
	for _, ix := range t.Indexes {
		if ix.ID <= old.LastIndex && ix.isConsistent() {
			if err := ix.Computation().CheckEntries(old.Schema(), t.Schema()); err != nil {
				return err
			}
		}
	}
	for _, ix := range old.Indexes {
		if !slices.ContainsFunc(t.Indexes, func(o *Index) bool { return o.ID == ix.ID }) {
			continue
		}
		before, after := old.IndexedColumns(ix), t.IndexedColumns(ix)
		for i := range before {
			b, a := old.Schema().Columns[before[i]], t.Schema().Columns[after[i]]
			if err := checkWidening(b.Name, b.Type, a.Type, true); err != nil {
				return invalid("column %q is in index %q and cannot change from %s to %s", b.Name, ix.Name, b.Type, a.Type).WithHint("drop the index first")
			}
		}
	}
	return nil
}

// concurrentChange returns the error for a statement that was planned with an outdated catalog.
func concurrentChange(format string, args ...any) *problem.Error {
	return problem.New(problem.VersionConflict, format, args...).WithHint("repeat the statement")
}

func sameColumns(a, b []row.Column) bool {
	return slices.EqualFunc(a, b, func(x, y row.Column) bool {
		return x.ID == y.ID && x.Name == y.Name && x.NotNull == y.NotNull && x.Type.Equal(y.Type)
	})
}

// applyHistory records that a table ID has been used.
func (c *Catalog) applyHistory(key []byte) error {
	values, err := row.DecodeKey(c.TableByID(SystemSchemaHistory).Schema(), key)
	if err != nil {
		return err
	}
	if values[0].Kind() == expr.BigInt {
		c.assign(log.TableID(values[0].Int()))
	}
	return nil
}
