package query

import (
	"slices"

	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
)

// ReadsOnly reports whether none of the statements changes anything. A text that does not parse
// changes nothing.
func ReadsOnly(sql string) bool {
	pieces, err := parse.Split(sql)
	if err != nil {
		return true
	}
	return !slices.ContainsFunc(pieces, func(p parse.Piece) bool { return !readsOnly(p) })
}

func readsOnly(p parse.Piece) bool {
	if p.Locks() || p.ChangesSequence() {
		return false
	}
	switch p.FirstWord() {
	case "select", "show", "describe":
		return true
	case "insert", "update", "delete":
		return false
	}
	parsed, err := parse.Parse(p)
	_, reads := read.QueryOf(parsed.Statement)
	_, kills := parsed.Statement.(parse.KillQuery) // it must not wait for the write that it cancels
	return err != nil || reads || kills
}
