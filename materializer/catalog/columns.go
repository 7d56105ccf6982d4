package catalog

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
)

// WithUserColumn returns s with the hidden key column of a User table prepended. The column's ID
// follows the highest ID in s, unless IDs have not been assigned yet.
func WithUserColumn(s *row.Schema) *row.Schema {
	id := uint32(0)
	for _, c := range s.Columns {
		id = max(id, c.ID)
	}
	if id > 0 {
		id++
	}
	user := row.Column{ID: id, Name: UserColumn, Type: datum.Type{Kind: datum.Text}, NotNull: true, Hidden: true}
	out := &row.Schema{Version: s.Version, Columns: append([]row.Column{user}, s.Columns...), Key: []int{0}}
	for _, k := range s.Key {
		out.Key = append(out.Key, k+1)
	}
	return out
}

// WithHiddenKey returns s, which has no key, with a hidden key column that identifies its rows.
func WithHiddenKey(s *row.Schema) *row.Schema {
	key := row.Column{
		ID: uint32(len(s.Columns) + 1), Name: KeyColumn, Type: datum.Type{Kind: datum.UUID}, NotNull: true, Hidden: true,
		Default: &row.Default{Func: "uuid_v7"},
	}
	return &row.Schema{Version: s.Version, Columns: append([]row.Column{key}, s.Columns...), Key: []int{0}}
}

// HasHiddenKey reports whether t was created without a primary key; see WithHiddenKey.
func (t *Table) HasHiddenKey() bool {
	s := t.Schema()
	return len(s.Key) > 0 && IsHiddenKey(&s.Columns[s.Key[len(s.Key)-1]])
}

// IsHiddenKey reports whether c is the column that WithHiddenKey adds.
func IsHiddenKey(c *row.Column) bool {
	return c.Hidden && c.Name == KeyColumn && c.Type.Kind == datum.UUID && c.Default != nil
}

// NextVersion is the version of a proposed event that is appended at the end of its stream. Apply
// replaces it.
const NextVersion = 0

// VersionColumn returns the position of the version in an event table. It is the last key column.
func (t *Table) VersionColumn() int {
	key := t.Schema().Key
	return key[len(key)-1]
}

// GeneratedColumns returns the positions of the generated columns in the newest schema.
func (t *Table) GeneratedColumns() []int { return t.plan().generated }

// GeneratedColumns returns the positions of the generated columns of s.
func GeneratedColumns(s *row.Schema) (places []int) {
	for i := range s.Columns {
		if s.Columns[i].Generated != nil {
			places = append(places, i)
		}
	}
	return places
}

// CompileGenerated compiles the expression of the generated column at place.
func CompileGenerated(s *row.Schema, place int) (*expr.Program, error) {
	n, err := expr.Decode(s.Columns[place].Generated.Expr)
	if err != nil {
		return nil, problem.New(problem.InvalidDefinition, "the expression of column %q does not decode", s.Columns[place].Name).Because(err)
	}
	return expr.CompileStoredWithin(unlimited, n, s.Fields())
}
