package parse

import "slices"

// ReturnsRows reports whether the words of a statement show that its result has columns. It is false
// for statements such as CALL and EXECUTE, for which that depends on a definition.
func (p Piece) ReturnsRows() bool {
	writers := []string{"insert", "update", "delete", "merge"}
	first := p.tokens.peek()
	switch word := first.Name(); {
	case slices.Contains(writers, word), word == "with" && writes(p.tokens, writers[:3]...):
		_, returning := p.tokens.clauses(append(writers, "returning")...)["returning"]
		return returning
	case word == "select", word == "with":
		parts := p.tokens.clauses("merge", "select", "insert", "into", "from")
		_, merges := parts["merge"]
		_, inserts := parts["insert"]
		_, creates := parts["into"]
		return len(parts["select"]) > 0 && !merges && !inserts && !creates
	default:
		return slices.Contains(queryWords(), word) || slices.Contains([]string{"show", "describe", "explain", "take", "decode"}, word)
	}
}
