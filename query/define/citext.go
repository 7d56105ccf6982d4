package define

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// Keys and indexes have the lower case of a citext column; see write.ColumnPart. The key by which rows are
// stored cannot, so such a primary key remains a constraint beside a hidden key.

// withFoldedKey moves a primary key that has a citext column to the constraints of a new table.
func (s *statement) withFoldedKey(st parse.CreateTable) parse.CreateTable {
	if !slices.ContainsFunc(st.Columns, func(c parse.ColumnDef) bool {
		t, _ := s.columnType(c.Type) // the caller reports the error
		return t.Contains(datum.Type.IgnoresCase) && slices.Contains(st.Key, c.Name)
	}) {
		return st
	}
	key := parse.Key{Name: st.KeyName, Primary: true}
	for _, name := range st.Key {
		key.Parts = append(key.Parts, expr.Column{Name: name})
	}
	st.Key, st.KeyName, st.Keys = nil, "", append([]parse.Key{key}, st.Keys...)
	return st
}

// ignoresCase reports whether t has a citext column with a name.
func ignoresCase(t *catalog.Table, name string) bool {
	place, ok := t.Schema().Column(name)
	return ok && t.Schema().Columns[place].Type.IgnoresCase()
}

// refolded changes k so that it compares a column as the column's type does, and returns it.
func refolded(k *catalog.Key, c row.Column) *catalog.Key {
	for i, p := range k.Parts {
		if k.IsUnique() && p.Column == c.ID {
			k.Parts[i].Expr = write.ColumnPart(c).Expr
		}
	}
	return k
}

// checkFoldedKeys refuses a table in which a unique key does not compare a column as its type does.
func checkFoldedKeys(t *catalog.Table) error {
	for _, k := range t.DeclaredKeys() {
		for _, p := range k.Parts {
			if !k.IsUnique() || p.Column == 0 {
				continue
			}
			c := t.ColumnOf(p)
			if !c.Type.IgnoresCase() && c.Type.Contains(datum.Type.IgnoresCase) {
				return problem.New(problem.Unsupported, "constraint %q cannot compare the citext within column %q", k.Name, c.Name).
					WithHint("create a unique index on the fields or elements instead")
			}
			if c.Type.IgnoresCase() != (p.Expr != nil) {
				return problem.New(problem.Unsupported, "constraint %q depends on the type of column %q", k.Name, c.Name).
					WithHint("drop the constraint first, and create it again after the change")
			}
		}
	}
	return nil
}
