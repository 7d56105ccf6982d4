package parse

import (
	"iter"
	"strings"
	"unicode/utf8"
)

// IsASCII reports whether s has only ASCII characters.
func IsASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf })
}

// LowerASCII converts the ASCII letters of a name to lower case, as PostgreSQL and DuckDB do.
func LowerASCII(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// ListedNames iterates over the identifiers of a query. It reports for each whether it names a
// column in USING, or in EXCLUDE, REPLACE or RENAME after a star.
func ListedNames(text string) iter.Seq2[Token, bool] {
	return func(yield func(Token, bool) bool) {
		var last Token
		open := []Token{{}} // the token before each open bracket
		for t := range Tokens(text) {
			switch in := open[len(open)-1]; {
			case t.nesting() > 0:
				open = append(open, last)
			case t.nesting() < 0 && len(open) > 1:
				open = open[:len(open)-1]
			case t.Kind == TokenWord || t.Kind == TokenQuoted:
				listed := last.Is("exclude") || in.Is("using") || in.Is("exclude") ||
					in.Is("replace") && last.Is("as") || in.Is("rename") && !last.Is("as")
				if !yield(t, listed) {
					return
				}
			}
			last = t
		}
	}
}
