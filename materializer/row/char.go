package row

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// IsChar reports whether c has PostgreSQL's type char(n).
func (c *Column) IsChar() bool { return c.Spelling == "bpchar" && c.Type.Width > 0 }

// Trim returns a value of c as it is stored.
func (c *Column) Trim(v datum.Value) datum.Value {
	if c.Trimmed {
		return TrimSpaces(v)
	}
	return v
}

// TrimSpaces removes the trailing spaces of a text, and returns other values unchanged.
func TrimSpaces(v datum.Value) datum.Value {
	if v.Kind() != datum.Text {
		return v
	}
	return datum.TextOf(strings.TrimRight(v.Str(), " "))
}

// Char describes a char(n) column in the result of a query.
type Char struct {
	Width   uint32
	Trimmed bool // no value ends with a space
}
