package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// WithoutTemporary returns a copy of c without the objects of sessions. It is only for reading definitions.
func (c *Catalog) WithoutTemporary() *Catalog {
	n := c.clone()
	n.namespaces = slices.DeleteFunc(n.namespaces, identity.IsTemporary)
	for _, name := range c.namespaces {
		if !identity.IsTemporary(name) {
			continue
		}
		for t := range c.tables.in(name) {
			n.tables.remove(t.ID)
		}
		for _, q := range c.SequencesIn(name) {
			n.sequences.byName.Delete(nameKey(name, q.Name))
		}
		for _, e := range c.EnumsIn(name) {
			n.enums.Delete(nameKey(name, e.Name))
		}
	}
	for _, v := range c.StoredViews() {
		if identity.IsTemporary(v.Namespace) {
			n.views.Delete(nameKey(v.Namespace, v.Name))
		}
	}
	return n
}

// isTemporaryRow reports whether the row of a catalog table with a key describes a temporary object.
func (c *Catalog) isTemporaryRow(table log.TableID, key []byte) bool {
	values, err := row.DecodeKey(c.TableByID(table).Schema(), key)
	if err != nil {
		return false
	}
	switch table {
	case SystemNamespaces, SystemTables, SystemViews, SystemSequences, SystemTypes:
		return identity.IsTemporary(values[0].Str())
	case SystemGrants:
		return identity.IsTemporary(values[1].Str())
	case SystemSchemaHistory, SystemPolicies:
		return isTemporaryID(log.TableID(values[0].Int()))
	}
	return false
}

// ChangesOnlyTemporary reports whether mutations leave all permanent definitions and privileges unchanged.
func (c *Catalog) ChangesOnlyTemporary(mutations []mutation.Mutation) bool {
	return !slices.ContainsFunc(mutations, func(m mutation.Mutation) bool {
		return IsCatalogTable(m.Partition.Table) && m.Op.IsRowOp() && m.Op != mutation.Check && !c.isTemporaryRow(m.Partition.Table, m.Key)
	})
}

// countChange advances the version.
func (c *Catalog) countChange(change *row.Change) {
	c.version++
	if IsCatalogTable(change.Partition.Table) && c.isTemporaryRow(change.Partition.Table, change.Key) {
		c.temporaryRun++
	} else {
		c.temporaryRun = 0
	}
}

// OnlyTemporarySince reports whether only temporary objects have changed since an earlier version. It
// may overlook a newer copy of a table's definition in another Raft group.
func (c *Catalog) OnlyTemporarySince(version uint64) bool {
	return version <= c.version && c.version-version <= c.temporaryRun
}

// ViewsDefinedBy returns the views that the mutations write.
func (c *Catalog) ViewsDefinedBy(mutations []mutation.Mutation) (all []*StoredView) {
	for _, m := range mutations {
		if m.Partition.Table != SystemViews || m.Row == nil {
			continue
		}
		if v, err := decodeView(c.TableByID(SystemViews), m.Row); err == nil {
			all = append(all, v)
		}
	}
	return all
}
