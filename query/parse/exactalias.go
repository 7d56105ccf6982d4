package parse

import (
	"encoding/json"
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

// UnroundedViews begins the recorded source of a materialized view that reads plain views with PostgreSQL's
// digits. Those of earlier releases read the stored form.
const UnroundedViews = "-- reads views unrounded"

// LongResults has the result columns of a live query that are long numbers, and the scales of the DECIMALs that
// are announced for them. The text of the query records them, so that they are stored with it.
type LongResults map[int]uint8

const longResultsComment = " /* long results: "

// Comment returns what follows the text of the query.
func (l LongResults) Comment() string {
	if len(l) == 0 {
		return ""
	}
	text, _ := json.Marshal(l) //nolint:errchkjson // it has only integers
	return longResultsComment + string(text) + " */"
}

// LongResultsOf is the inverse of LongResults.Comment for a whole query.
func LongResultsOf(sql string) (l LongResults) {
	at := strings.LastIndex(sql, longResultsComment)
	if at < 0 || json.Unmarshal([]byte(strings.TrimSuffix(sql[at+len(longResultsComment):], " */")), &l) != nil {
		return nil
	}
	return l
}
