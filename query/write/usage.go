package write

import (
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/predicate"
)

// recordSearch records how UPDATE or DELETE has found its rows.
func recordSearch(u *call.Usage, path *access.Path, where *predicate.Rows, rows int64) {
	switch {
	case u == nil:
	case path.Index != nil:
		u.Read("index", rows)
	case path.Limited():
		u.Read("range", rows)
	default:
		u.Read("scan", rows)
		u.MissingIndex = indexFor(where)
	}
}

// indexFor returns the definition of an index that serves a condition, or "" if none would.
func indexFor(where *predicate.Rows) string {
	t := where.Table
	var columns, ranged []string
	for _, c := range where.Columns() {
		switch name := expr.SQL(expr.Column{Name: t.Schema().Columns[c.Place].Name}); {
		case c.Listed:
			columns = append(columns, name)
		case c.Ranged && ranged == nil:
			ranged = []string{name}
		}
	}
	if columns = append(columns, ranged...); len(columns) == 0 {
		return ""
	}
	return "CREATE INDEX ON " + parse.QuotedName(t.Namespace, t.Name) + " (" + strings.Join(columns, ", ") + ")"
}
