package exec

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/predicate"
)

// IndexFor returns the definition of an index that serves a condition, or "" if none would. order has
// the places of the columns by which the first rows are wanted.
func IndexFor(where *predicate.Rows, order ...int) string {
	var fixed, ranged []int
	for _, c := range where.Columns() {
		if c.Place >= len(where.Table.Schema().Columns) {
			continue
		}
		if c.Listed && len(c.Values) <= predicate.MaxLookups {
			fixed = append(fixed, c.Place)
		} else if c.Ranged {
			ranged = append(ranged, c.Place)
		}
	}
	next := slices.DeleteFunc(append(ranged, order...), func(place int) bool { return slices.Contains(fixed, place) })
	t := where.Table
	var names []string
	for _, place := range slices.Concat(fixed, next[:min(len(next), 1)]) {
		names = append(names, sqlquote.Ident(t.Schema().Columns[place].Name))
	}
	if len(names) == 0 || t.ID < catalog.FirstUserTable {
		return ""
	}
	return "CREATE INDEX ON " + parse.QuotedName(t.Namespace, t.Name) + " (" + strings.Join(names, ", ") + ")"
}
