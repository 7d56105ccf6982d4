package write

import (
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/exec"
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
		u.MissingIndex = exec.IndexFor(where)
	}
}
