package catalog

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// IsReservedColumn reports whether Kalam uses a column name for itself.
func IsReservedColumn(name string) bool {
	switch name = strings.ToLower(name); name {
	case UserColumn, KeyColumn, "_partition", "_offset", "_timestamp", "_op", "_previous", "_version", "_job", "_due", "_attempts":
		return true
	}
	return strings.HasPrefix(name, reservedPrefix)
}

// reservedPrefix begins Kalam's own names in DuckDB, and any that it may need in the future.
const reservedPrefix = "_kalam"

func isReserved(kind, name string) bool {
	switch {
	case !strings.HasPrefix(name, "_"):
		return false
	case kind == "column":
		return IsReservedColumn(name)
	case kind == "storage", kind == "schema" && name+"." == stagingPrefix, slices.Contains(InternalTopics, name):
		return true
	}
	return strings.HasPrefix(strings.ToLower(name), reservedPrefix)
}

// NewInTransactions names a part of the definition in m that requires feature.Transactions, or
// returns "". It knows names, hidden keys, generated columns, sequences, indexes and defaults.
func (c *Catalog) NewInTransactions(m *mutation.Mutation) string {
	const underscore = "a name that begins with an underscore"
	switch system := m.Partition.Table; {
	case m.Row == nil:
	case system == SystemSequences:
		return "a sequence"
	case system == SystemNamespaces, system == SystemViews:
		if key, err := row.DecodeKey(c.TableByID(system).Schema(), m.Key); err == nil && strings.HasPrefix(key[len(key)-1].Str(), "_") {
			return underscore
		}
	case system == SystemTables:
		switch t, err := decodeDefinition(c.TableByID(system), m.Row); {
		case err != nil || t.Validate() != nil:
		case t.HasHiddenKey():
			return "a table without a primary key"
		case generatedColumns(t.Schema()) != nil:
			return "a generated column"
		case slices.ContainsFunc(t.Indexes, func(ix *Index) bool { return ix.Declared != nil }):
			return "an index with more than a list of columns"
		case slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool { return c.Default != nil && c.Default.Func == row.Expression }):
			return "an expression as a default"
		case t.hasUnderscoreName():
			return underscore
		}
	}
	return ""
}

func (t *Table) hasUnderscoreName() bool {
	return t.Topic == nil && t.FilledBy == 0 && t.Name[0] == '_' ||
		slices.ContainsFunc(t.Indexes, func(ix *Index) bool { return ix.Name[0] == '_' }) ||
		slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool { return c.Name[0] == '_' && !IsReservedColumn(c.Name) })
}
