package parse

import (
	"slices"
	"strconv"
	"strings"
)

// rowQuantified takes ANY or ALL and a subquery, and returns the condition that compares left with
// each of its rows field by field. It returns "" where DuckDB's own comparison has to stay.
func (ts *tokens) rowQuantified(text string, left row, op string) string {
	quantifier, query := ts.next(), ts.group()
	all := quantifier.Is("all")
	isIn := all && (op == "<>" || op == "!=") || !all && op == "=" // which DuckDB has right
	if isIn || !query.peek().IsSymbol("(") && !slices.Contains(queryWords(), query.peek().Name()) {
		return ""
	}
	// The fields move into a subquery, where these would refer to its rows.
	if len(Keywords(strings.Join(left, " "), "count", "over")) > 0 {
		return ""
	}
	right := make(row, len(left))
	for i := range right {
		right[i] = "kalam_field" + strconv.Itoa(i+1)
	}
	each := left.compare(op, right)
	if each == "" {
		return ""
	}
	// The UNION fails unless the subquery has as many columns as the row.
	rows := "(" + query.part().Of(text) + ") UNION ALL SELECT NULL" + strings.Repeat(", NULL", len(left)-1) + " WHERE false"
	return "true = " + quantifier.Text + " (SELECT " + each + " FROM (" + rows + ") AS kalam_rows (" + strings.Join(right, ", ") + "))"
}
