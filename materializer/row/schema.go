package row

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// Schema is one version of a table's columns. It is immutable.
type Schema struct {
	Version uint32   `json:"version"`
	Columns []Column `json:"columns"`
	// Key has the positions in Columns of the primary key, in key order. Only a stream may have
	// none.
	Key []int `json:"key"`

	Conversion *Conversion `json:"conversion,omitempty"` // from the preceding version
	Using      *Using      `json:"using,omitempty"`

	prepared *layout // nil until its table is prepared
}

// Column is a column of a Schema. Its ID is stable across renames and schema versions.
type Column struct {
	ID      uint32     `json:"id"`
	Name    string     `json:"name"`
	Type    datum.Type `json:"type"`
	NotNull bool       `json:"not_null,omitempty"`
	Hidden  bool       `json:"hidden,omitempty"` // omitted from SELECT *
	Default *Default   `json:"default,omitempty"`
	// Stepwise makes type changes from this version on convert the values of the preceding type.
	// Without it, a value is cast directly from the type in which it was written.
	Stepwise bool `json:"stepwise,omitempty"`
	// KeepsScales makes a change from JSON to JSONB in this version keep the scales of numbers.
	KeepsScales bool `json:"keeps_scales,omitempty"`

	Generated *Generation `json:"generated,omitempty"`

	// Spelling is "varchar" or "bpchar" if a text was declared with that type in PostgreSQL's dialect.
	// It is "numeric" for a decimal of a view that this dialect shows without trailing zeros.
	// It is datum.Microseconds for a time that was declared with six digits.
	Spelling string `json:"spelling,omitempty"`
	// Trimmed marks a char(n) column in which no current value ends with a space.
	Trimmed bool `json:"trimmed,omitempty"`
	// Replaces is the Number of the column whose values were converted into this one, or 0.
	Replaces uint32 `json:"replaces,omitempty"`
	// Restores is the ID of the dropped column whose values UNDROP COLUMN has copied into this one, or 0.
	// Like a conversion without an expression, it makes the values of earlier rows unknown. It needs
	// feature.Conversions, and can be missing from the first version that has the column.
	Restores uint32 `json:"restores,omitempty"`
}

// IsConverted reports whether c has got its values from an earlier column.
func (c *Column) IsConverted() bool { return c.Replaces != 0 || c.Restores != 0 }

// Number is like ID, but stays the same when the values of the column are converted.
func (c *Column) Number() uint32 { return cmp.Or(c.Replaces, c.ID) }

// Generation defines a generated column. Both fields are results of expr.Encode, and refer to the
// other columns of the same schema version by name.
type Generation struct {
	Source []byte `json:"source"` // as the user wrote it
	Expr   []byte `json:"expr"`   // with the conversion to the column's type

	Inlined *expr.Source `json:"inlined,omitempty"` // nil unless Source has inlined functions or exact arithmetic
}

// Prepare computes and stores the layout of s, which is otherwise computed for each row. It must be
// called before s is shared.
func (s *Schema) Prepare() { s.prepared = newLayout(s) }

// Fields returns all columns in order, including hidden ones, in the form that expr.Compile needs.
func (s *Schema) Fields() []datum.Field {
	fields := make([]datum.Field, len(s.Columns))
	for i, c := range s.Columns {
		fields[i] = datum.Field{Name: c.Name, Type: c.Type, Trimmed: c.Trimmed}
	}
	return fields
}

// Column returns the position of the column that name refers to. An exact match is preferred, and
// otherwise the first case-insensitive match is used. Expressions and DuckDB follow the same rule.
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

// Respell returns n with its column references replaced by the stored names of the columns.
func (s *Schema) Respell(n expr.Node) expr.Node {
	return expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			return expr.Column{Name: s.Spelling(c.Name)}
		}
		return n
	})
}

// PlacesIn returns the positions of the columns that n refers to, in ascending order. n may be nil.
func (s *Schema) PlacesIn(n expr.Node) (places []int) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			if i, ok := s.Column(c.Name); ok {
				places = append(places, i)
			}
		}
		return n
	})
	slices.Sort(places)
	return slices.Compact(places)
}

// ConvertedIn is like PlacesIn, but returns only converted columns.
func (s *Schema) ConvertedIn(n expr.Node) []int {
	return slices.DeleteFunc(s.PlacesIn(n), func(i int) bool { return !s.Columns[i].IsConverted() })
}

// ColumnNames returns the names of all columns in order, including hidden ones.
func (s *Schema) ColumnNames() []string {
	names := make([]string, len(s.Columns))
	for i, c := range s.Columns {
		names[i] = c.Name
	}
	return names
}

// ColumnByID returns the position of the column with the given ID, or -1.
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

// Next returns a copy of s with the next version number, and without its Conversion.
func (s *Schema) Next() *Schema {
	return &Schema{Version: s.Version + 1, Columns: slices.Clone(s.Columns), Key: slices.Clone(s.Key)}
}

// GrownSince reports whether a plain NUMERIC column has more decimal places than in old, which may be nil.
func (s *Schema) GrownSince(old *Schema) bool {
	return old != nil && old.Version != s.Version && slices.ContainsFunc(old.Columns, func(c Column) bool {
		i := s.ColumnByID(c.ID)
		return i >= 0 && s.Columns[i].Type.GrownFrom(c.Type)
	})
}

// OnlyGrownFrom reports whether s differs from the preceding version only by the growth of plain NUMERIC
// columns, which also converts defaults and generated columns.
func (s *Schema) OnlyGrownFrom(old *Schema) bool {
	return s.GrownSince(old) && slices.EqualFunc(s.Columns, old.Columns, func(c, o Column) bool {
		if c.Type.GrownFrom(o.Type) {
			c.Type, c.Default, c.Stepwise = o.Type, o.Default, o.Stepwise
		}
		if c.Generated != nil && o.Generated != nil {
			c.Generated = o.Generated
		}
		return reflect.DeepEqual(c, o)
	})
}

// IsChar reports whether c has PostgreSQL's type char(n).
func (c *Column) IsChar() bool { return c.Spelling == "bpchar" && c.Type.Width > 0 }

// IsCharArray reports whether c is an array of char(n).
func (c *Column) IsCharArray() bool {
	return c.Spelling == "bpchar" && c.Type.Kind == datum.List && c.Type.Base().Width > 0
}

// Trim returns a value of c as it is stored.
func (c *Column) Trim(v datum.Value) datum.Value {
	if c.Trimmed {
		return TrimSpaces(v)
	}
	return v
}

// TrimSpaces removes the trailing spaces of a text, and returns other values unchanged.
func TrimSpaces(v datum.Value) datum.Value {
	if v.Kind() == datum.List && slices.ContainsFunc(v.List(), func(e datum.Value) bool { return TrimSpaces(e) != e }) {
		trimmed := slices.Clone(v.List())
		for i, e := range trimmed {
			trimmed[i] = TrimSpaces(e)
		}
		return datum.ListOf(trimmed)
	}
	if v.Kind() != datum.Text || !strings.HasSuffix(v.Str(), " ") {
		return v
	}
	return datum.TextOf(strings.TrimRight(v.Str(), " "))
}

// Char describes a char(n) column in the result of a query.
type Char struct {
	Width   uint32
	Trimmed bool // no value ends with a space
}

// VisibleKeyNames returns the visible columns of the primary key.
func VisibleKeyNames(s *Schema) []string {
	var names []string
	for _, k := range s.Key {
		if c := s.Columns[k]; !c.Hidden {
			names = append(names, c.Name)
		}
	}
	return names
}
