package parse

import (
	"slices"
	"strings"
)

// Outline returns SELECT * with the innermost FROM and WHERE clauses of a query that contain the bytes from
// first to last. It returns "" if there are none, or if they may mean something else by themselves.
func Outline(query string, first, last int) string {
	all := tokens(slices.Collect(Tokens(query)))
	for i, t := range slices.Backward(all) {
		if !t.Is("from") || t.Start > first {
			continue
		}
		rest := all[i:]
		end := rest.until("select", "group", "having", "window", "qualify", "order", "limit", "offset", "fetch", "union", "intersect", "except").part().End
		if end <= last {
			continue
		}
		if slices.ContainsFunc(slices.Concat(all[:i], rest), Token.mayHideKeyword) {
			break
		}
		return "SELECT * " + query[t.Start:end]
	}
	return ""
}

// mayHideKeyword reports whether t could be an alias that DuckDB prefers to a function such as current_date.
func (t Token) mayHideKeyword() bool {
	name := strings.ToLower(strings.Trim(t.Text, `"'`))
	return name == "user" || name == "session_user" || strings.HasPrefix(name, "current_") || strings.HasPrefix(name, "localtime")
}
