package parse

import (
	"fmt"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// plainNumeric names the type of a plain NUMERIC column that has grown. Its modifier is the scale.
const plainNumeric = "plain_numeric"

// ExactType returns the SQL that declares a column of type t. Unlike t.Declared, it distinguishes a
// plain NUMERIC that has grown from a DECIMAL, which rounds.
func ExactType(t datum.Type) string {
	switch {
	case !IsGrownNumeric(t):
		return t.Declared()
	case t.Elem != nil:
		return ExactType(*t.Elem) + "[]"
	}
	return fmt.Sprintf("%s(%d)", plainNumeric, t.Scale)
}

// IsGrownNumeric reports whether t is a result of datum.GrownTo, or a list of it.
func IsGrownNumeric(t datum.Type) bool {
	if t.Elem != nil {
		return t.Alias == nil && IsGrownNumeric(*t.Elem)
	}
	return t.Equal(datum.GrownTo(int(t.Scale)))
}
