package parse

import (
	"math/big"
	"strings"
)

// LongColumns asks for a plain view in the form that computes PostgreSQL's digits, and selects the columns that
// are then long numbers (see package digits). It is a hexadecimal bit mask. The empty value asks for the stored
// form.
type LongColumns string

// AsNeeded selects the columns whose types may not hold their values. It is for the refresh of a materialized
// view, which gets the stored form if there is no other.
const AsNeeded LongColumns = "*"

const exactPrefix = "pg_exact:"

// LongColumnsAt selects the columns for which a list has a positive number.
func LongColumnsAt(list []int) LongColumns {
	mask := new(big.Int)
	for i, n := range list {
		mask.SetBit(mask, i, uint(min(n, 1)))
	}
	return LongColumns(mask.Text(16))
}

// Has reports whether c selects the column at a position.
func (c LongColumns) Has(i int) bool {
	mask, ok := new(big.Int).SetString(string(c), 16)
	return ok && mask.Bit(i) == 1
}

// Alias returns an alias that makes a query read a view in this form. name makes it unique.
func (c LongColumns) Alias(name string) string { return exactPrefix + string(c) + ":" + name }

// LongColumnsOf is the inverse of LongColumns.Alias. It returns the empty value for any other alias.
func LongColumnsOf(alias string) LongColumns {
	rest, ok := strings.CutPrefix(alias, exactPrefix)
	if !ok {
		return ""
	}
	mask, _, _ := strings.Cut(rest, ":")
	return LongColumns(mask)
}
