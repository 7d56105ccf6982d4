package catalog

import (
	"cmp"
	"reflect"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Private returns a copy of c to which a transaction applies its uncommitted definitions. It keeps
// the Version of c, so nothing that is derived from it may be stored in a shared cache.
func (c *Catalog) Private() *Catalog {
	n := c.clone()
	n.committed = c.Committed()
	return n
}

// IsPrivate reports whether c belongs to a transaction.
func (c *Catalog) IsPrivate() bool { return c.committed != nil }

// Committed returns c without the definitions of its transaction.
func (c *Catalog) Committed() *Catalog { return cmp.Or(c.committed, c) }

// IsPrivate reports whether an open transaction has created or altered t.
func (t *Table) IsPrivate() bool { return t.private }

// IsNew reports whether an open transaction has created t. It has no stored rows.
func (t *Table) IsNew() bool { return t.isNew }

// OnlyIndexesBuiltSince reports whether t equals an earlier definition, except that indexes may have
// become ready. Each of those takes one revision.
func (t *Table) OnlyIndexesBuiltSince(old *Table) bool {
	revision := old.Revision
	for _, ix := range old.Indexes {
		if !ix.Ready && t.hasBuilt(ix) {
			revision++
		}
	}
	return t.Revision == revision
}

// OnlyGrownSince reports whether t has schemas after a version, and these only give plain NUMERIC columns
// more decimal places.
func (t *Table) OnlyGrownSince(version uint32) bool {
	for v := version; v < t.Schema().Version; v++ {
		if !t.SchemaAt(v + 1).OnlyGrownFrom(t.SchemaAt(v)) {
			return false
		}
	}
	return version < t.Schema().Version
}

// HasGrownTo reports whether a column of t has a larger scale in next because a plain NUMERIC has grown.
// In a derived table, that is a column of its sources.
func (t *Table) HasGrownTo(column, next datum.Type) bool {
	return next.GrownFrom(column) || t.Derived != nil && next.FinerThan(column)
}

// PresentsRowsAs reports whether t differs from an earlier definition at most in indexes, constraints,
// comments and the scales of plain NUMERIC columns. Those can change while transactions use the table.
func (t *Table) PresentsRowsAs(old *Table) bool {
	if t.OnlyGrownSince(old.Schema().Version) {
		t = t.Copy()
		t.Versions = old.Versions
	}
	essence := func(t Table) Table {
		t.Indexes, t.LastIndex, t.Keys, t.Checks, t.Comments, t.KeyComment = nil, 0, nil, nil, nil, ""
		t.Versions = []*row.Schema{{Version: t.Schema().Version, Columns: t.Schema().Columns}}
		t.Revision, t.prepared, t.defined, t.keysLag = 0, nil, 0, false
		return t
	}
	return t.OnlyIndexesBuiltSince(old) || reflect.DeepEqual(essence(*t), essence(*old))
}

// UseDefinitions returns the mutation after which a batch uses the definitions that it has written.
func UseDefinitions() mutation.Mutation {
	return mutation.Mutation{Op: mutation.Redefine, Partition: log.Partition{Table: SystemTables}, Version: mutation.AnyVersion}
}

// ExpectEnd returns the mutation that rejects its batch unless a partition ends at an offset.
func ExpectEnd(p log.Partition, end log.Offset) mutation.Mutation {
	return mutation.Mutation{Op: mutation.Redefine, Partition: p, Version: int64(end)}
}
