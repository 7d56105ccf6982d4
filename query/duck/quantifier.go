package duck

import (
	"fmt"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// quantifierMacros returns the macros that parse.JoinListEdits calls. The comparison with an element has
// the rank 1 if it is false, 2 if it is NULL, and 3 if it is true. ANY has the greatest rank, and ALL the
// least. As in DuckDB, a NULL list is empty.
func quantifierMacros() string {
	const macro = `CREATE MACRO kalam_%s_%s(x, l) AS [false, NULL, true][coalesce(%s(list_transform(l,
		lambda kalam_element: coalesce(1 + 2 * (x %s kalam_element)::INTEGER, 2))), %d)];`
	var sql strings.Builder
	for op, name := range parse.ListComparisons() {
		fmt.Fprintf(&sql, macro, "any", name, "list_max", op, 1)
		fmt.Fprintf(&sql, macro, "all", name, "list_min", op, 3)
	}
	return sql.String()
}
