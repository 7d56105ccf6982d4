package groupscope

import (
	"slices"

	"kalamlog.dev/kalam/query/parse"
)

// modifiers can stand between the verb of a definition and the kind of its object.
var modifiers = []string{"or", "replace", "unique", "temp", "temporary", "global", "local", "unlogged", "constraint", "materialized", "recursive"}

// readsOnlyNamed reports whether a statement is a definition that reads no rows except those of the relations
// that it names. A conversion of other tables has its own barrier.
func readsOnlyNamed(piece parse.Piece) bool {
	kinds := []string{"table", "stream", "index", "view", "trigger", "sequence", "schema"}
	switch piece.FirstWord() {
	case "comment", "refresh":
		return true
	case "create":
		kinds = append(kinds, "function", "procedure", "type", "domain", "user", "role", "token")
	case "alter", "drop":
	default:
		return false
	}
	for t := range parse.TokensFrom(piece.Text(), parse.TokenAt(piece.Text(), 0).End) {
		if !slices.ContainsFunc(modifiers, t.Is) {
			return slices.ContainsFunc(kinds, t.Is)
		}
	}
	return false
}

// NamesNothing reports whether a statement selects only constants, or changes a setting other than the role.
// It depends on the catalog only for the validity of its session.
func NamesNothing(piece parse.Piece) bool {
	word := piece.FirstWord()
	if word != "select" && word != "set" && word != "reset" {
		return false
	}
	for t := range parse.TokensFrom(piece.Text(), parse.TokenAt(piece.Text(), 0).End) {
		if t.Kind != parse.TokenWord && t.Kind != parse.TokenQuoted {
			continue
		}
		if word == "select" || slices.Contains([]string{"role", "authorization", "session_authorization"}, lowerASCII(t.Name())) {
			return false
		}
	}
	return true
}
