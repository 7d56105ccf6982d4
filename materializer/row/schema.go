package row

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
)

// Schema is one version of a table's columns. Immutable.
type Schema struct {
	Version uint32   `json:"version"`
	Columns []Column `json:"columns"`
	// places in Columns of the primary key, in key order; empty only for streams
	Key []int `json:"key"`

	prepared *layout // nil until its table is prepared
}

// Column is a column of a Schema. ID stays the same over renames and later versions.
type Column struct {
	ID      uint32    `json:"id"`
	Name    string    `json:"name"`
	Type    expr.Type `json:"type"`
	NotNull bool      `json:"not_null,omitempty"`
	Hidden  bool      `json:"hidden,omitempty"` // UserColumn: not in SELECT *
	Default *Default  `json:"default,omitempty"`
}

// Prepare computes and stores the layout of s, which is otherwise computed for each row. It must be
// called before s is shared.
func (s *Schema) Prepare() { s.prepared = newLayout(s) }

// Fields returns all columns, hidden ones too, in order: what expr.Compile needs of a row of s.
func (s *Schema) Fields() []expr.Field {
	fields := make([]expr.Field, len(s.Columns))
	for i, c := range s.Columns {
		fields[i] = expr.Field{Name: c.Name, Type: c.Type}
	}
	return fields
}

// Column returns the place of the column that a name refers to: the one with exactly this name, or
// else the first whose name differs only in case. Expressions and DuckDB follow the same rule.
func (s *Schema) Column(name string) (int, bool) {
	for i := range s.Columns {
		if s.Columns[i].Name == name {
			return i, true
		}
	}
	for i := range s.Columns {
		if strings.EqualFold(s.Columns[i].Name, name) {
			return i, true
		}
	}
	return 0, false
}

// Spelling returns the stored name of the column that name refers to, or name if there is none.
func (s *Schema) Spelling(name string) string {
	if i, ok := s.Column(name); ok {
		return s.Columns[i].Name
	}
	return name
}

// Respell returns n with the stored names of the columns that it refers to.
func (s *Schema) Respell(n expr.Node) expr.Node {
	return expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			return expr.Column{Name: s.Spelling(c.Name)}
		}
		return n
	})
}

// ColumnNames returns the names of all columns, hidden ones too, in order.
func (s *Schema) ColumnNames() []string {
	names := make([]string, len(s.Columns))
	for i, c := range s.Columns {
		names[i] = c.Name
	}
	return names
}

// ColumnByID returns the place of the column with an ID, or -1.
func (s *Schema) ColumnByID(id uint32) int {
	for i := range s.Columns {
		if s.Columns[i].ID == id {
			return i
		}
	}
	return -1
}

// IsKey reports whether column i is part of the primary key.
func (s *Schema) IsKey(i int) bool {
	return slices.Contains(s.Key, i)
}

// Next returns a copy of s with the next version number.
func (s *Schema) Next() *Schema {
	return &Schema{Version: s.Version + 1, Columns: slices.Clone(s.Columns), Key: slices.Clone(s.Key)}
}
