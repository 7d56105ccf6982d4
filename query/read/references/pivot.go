package references

import (
	"hash/fnv"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// DuckDB executes PIVOT t ON state as two statements: the first creates an ENUM of the states, and
// the second is PIVOT t ON state IN that type. Its parser is therefore given a text that includes
// the name of the type.

// EnumOf returns the name of the type whose values are the columns of a pivot. Equal values produce
// the same name.
func EnumOf(p parse.Pivot) string {
	h := fnv.New64a()
	h.Write([]byte(p.Values))
	return "kalam_values_" + strconv.FormatUint(h.Sum64(), 36)
}

// BehindPivot returns the text that is inserted after the expression of a pivot. An opening
// parenthesis is inserted before it.
func BehindPivot(p parse.Pivot) string { return ") IN " + EnumOf(p) }

// named returns text with the name of each pivot's type inserted.
func named(text string, pivots []parse.Pivot) string {
	var b strings.Builder
	last := 0
	for _, p := range pivots {
		b.WriteString(text[last:p.Start] + "(" + p.Of(text) + BehindPivot(p))
		last = p.End
	}
	return b.String() + text[last:]
}

// unnamed converts a byte offset in the result of named to an offset in the original text.
func unnamed(at int, pivots []parse.Pivot) int {
	for _, p := range pivots {
		if at > p.Start {
			at = max(p.Start, at-1)
		}
		if at > p.End {
			at = max(p.End, at-len(BehindPivot(p)))
		}
	}
	return at
}

// relocate applies unnamed to all locations in a syntax tree.
func relocate(node any, pivots []parse.Pivot) {
	if len(pivots) == 0 {
		return
	}
	visit(node, func(n map[string]any) bool {
		if at := place(n); at >= 0 {
			n["query_location"] = float64(unnamed(at, pivots))
		}
		return true
	})
}
