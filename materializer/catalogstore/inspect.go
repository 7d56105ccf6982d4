package catalogstore

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// ChangesDefinition reports whether m writes to the catalog, other than to roles and privileges.
func ChangesDefinition(m *mutation.Mutation) bool {
	t := m.Partition.Table
	return t < catalog.FirstUserTable && m.Op.IsRowOp() && m.Op != mutation.Check && catalog.IsCatalogTable(t) && (!catalog.IsRightsTable(t) || t == catalog.SystemPolicies)
}

// RedefinedBy returns the table of c that m alters or drops, or nil.
func RedefinedBy(c *catalog.Catalog, m *mutation.Mutation) *catalog.Table {
	if m.Partition.Table != catalog.SystemTables || !ChangesDefinition(m) {
		return nil
	}
	name, err := row.DecodeKey(c.TableByID(catalog.SystemTables).Schema(), m.Key)
	if err != nil {
		return nil
	}
	return c.TableNamed(name[0].Str(), name[1].Str())
}

// SequenceChangedBy returns the sequence of c that m alters or drops, or nil. If m restarts it, it
// also returns the tables with a default that uses it.
func SequenceChangedBy(c *catalog.Catalog, m *mutation.Mutation) (*catalog.Sequence, []*catalog.Table) {
	if m.Partition.Table != catalog.SystemSequences || !ChangesDefinition(m) {
		return nil, nil
	}
	name, err := row.DecodeKey(c.TableByID(catalog.SystemSequences).Schema(), m.Key)
	if err != nil {
		return nil, nil
	}
	q := c.Sequence(name[0].Str(), name[1].Str())
	if q != nil && m.Op == mutation.Upsert {
		if next, _, err := decodeJSON[catalog.Sequence](c.TableByID(catalog.SystemSequences), m.Row); err == nil && next.Counter.ID != q.Counter.ID {
			return q, c.TablesUsing(q)
		}
	}
	return q, nil
}

// DefinedBy returns the table definitions that the mutations write.
func DefinedBy(c *catalog.Catalog, mutations []mutation.Mutation) (all []*catalog.Table) {
	for _, m := range mutations {
		if m.Partition.Table != catalog.SystemTables || m.Row == nil {
			continue
		}
		if t, err := decodeDefinition(c.TableByID(catalog.SystemTables), m.Row); err == nil {
			all = append(all, t)
		}
	}
	return all
}

// ViewsDefinedBy returns the views that the mutations write.
func ViewsDefinedBy(c *catalog.Catalog, mutations []mutation.Mutation) (all []*catalog.StoredView) {
	for _, m := range mutations {
		if m.Partition.Table != catalog.SystemViews || m.Row == nil {
			continue
		}
		if v, _, err := decodeJSON[catalog.StoredView](c.TableByID(catalog.SystemViews), m.Row); err == nil {
			all = append(all, v)
		}
	}
	return all
}

// SchemaOf returns the schema of the view, sequence, type or object that m defines, or "". chosen is the Raft
// group that the option of that schema names, or 0.
func SchemaOf(c *catalog.Catalog, m *mutation.Mutation) (namespace string, chosen log.GroupID) {
	switch id := m.Partition.Table; id {
	case catalog.SystemViews, catalog.SystemSequences, catalog.SystemTypes:
		if key, err := row.DecodeKey(c.TableByID(id).Schema(), m.Key); err == nil {
			namespace = key[0].Str()
		}
	case catalog.SystemObjects:
		if m.Row == nil {
			break
		}
		o, err := decodeObject(c, m.Row)
		if err != nil {
			break
		}
		namespace = o.Namespace
		if o.Kind != catalog.SchemaObject {
			break
		}
		if d, err := catalog.DefinitionOf[catalog.SchemaDefinition](o); err == nil {
			return namespace, d.Group
		}
	}
	return namespace, c.GroupOfSchema(namespace)
}

// ChangesOnlyTemporary reports whether mutations leave all permanent definitions and privileges unchanged.
func ChangesOnlyTemporary(c *catalog.Catalog, mutations []mutation.Mutation) bool {
	return !slices.ContainsFunc(mutations, func(m mutation.Mutation) bool {
		return catalog.IsCatalogTable(m.Partition.Table) && m.Op.IsRowOp() && m.Op != mutation.Check && !isTemporaryRow(c, m.Partition.Table, m.Key)
	})
}

// isTemporaryRow reports whether the row of a catalog table with a key describes a temporary object.
func isTemporaryRow(c *catalog.Catalog, table log.TableID, key []byte) bool {
	values, err := row.DecodeKey(c.TableByID(table).Schema(), key)
	if err != nil {
		return false
	}
	switch table {
	case catalog.SystemNamespaces, catalog.SystemTables, catalog.SystemViews, catalog.SystemSequences, catalog.SystemTypes:
		return identity.IsTemporary(values[0].Str())
	case catalog.SystemGrants:
		return identity.IsTemporary(values[1].Str())
	case catalog.SystemSchemaHistory, catalog.SystemPolicies:
		return catalog.IsTemporaryID(log.TableID(values[0].Int()))
	}
	return false
}

// NewInTransactions names a part of the definition in m that requires feature.Transactions, or
// returns "". It knows names, hidden keys, generated columns, sequences, indexes and defaults.
func NewInTransactions(c *catalog.Catalog, m *mutation.Mutation) string {
	const underscore = "a name that begins with an underscore"
	switch system := m.Partition.Table; {
	case m.Row == nil:
	case system == catalog.SystemSequences:
		return "a sequence"
	case system == catalog.SystemNamespaces, system == catalog.SystemViews:
		if key, err := row.DecodeKey(c.TableByID(system).Schema(), m.Key); err == nil && strings.HasPrefix(key[len(key)-1].Str(), "_") {
			return underscore
		}
	case system == catalog.SystemTables:
		switch t, err := decodeDefinition(c.TableByID(system), m.Row); {
		case err != nil || validate.Table(t) != nil:
		case t.HasHiddenKey():
			return "a table without a primary key"
		case catalog.GeneratedColumns(t.Schema()) != nil:
			return "a generated column"
		case slices.ContainsFunc(t.Indexes, func(ix *catalog.Index) bool { return ix.Declared != nil }):
			return "an index with more than a list of columns"
		case slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool { return c.Default != nil && c.Default.Func == row.Expression }):
			return "an expression as a default"
		case hasUnderscoreName(t):
			return underscore
		}
	}
	return ""
}

func hasUnderscoreName(t *catalog.Table) bool {
	return t.Topic == nil && t.FilledBy == 0 && t.Name[0] == '_' ||
		slices.ContainsFunc(t.Indexes, func(ix *catalog.Index) bool { return ix.Name[0] == '_' }) ||
		slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool { return c.Name[0] == '_' && !validate.IsReservedColumn(c.Name) })
}
