package pgdialect

import (
	"strings"
	"testing"
)

// In PostgreSQL's form, this check would have 10^12 comparisons.
func TestPrintedDefinitionIsBounded(t *testing.T) {
	check := "b"
	for range 12 {
		check = "(" + check + ") IN (b" + strings.Repeat(", b", 9) + ")"
	}
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (b bool CONSTRAINT deep CHECK ("+check+"))", "[]")
	expect(t, c, "SELECT length(pg_get_constraintdef(oid)) BETWEEN 400 AND 4000 FROM pg_constraint WHERE conname = 'deep'", "[[t]]")
}
