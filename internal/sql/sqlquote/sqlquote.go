// Package sqlquote quotes and unquotes SQL identifiers and strings. The rules are the same in both of
// Kalam's dialects and in DuckDB: a quote is doubled, and a backslash has no special meaning.
package sqlquote

import (
	"regexp"
	"strings"
)

// Ident returns name as a quoted identifier.
func Ident(name string) string { return `"` + Escape(name) + `"` }

var plain = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)

// IfNeeded is Ident, except for a word in lower case. It ignores keywords, so it is only for display.
func IfNeeded(name string) string {
	if plain.MatchString(name) {
		return name
	}
	return Ident(name)
}

// Escape is Ident without the enclosing quotes.
func Escape(name string) string { return strings.ReplaceAll(name, `"`, `""`) }

// Idents returns a comma-separated list of quoted identifiers.
func Idents(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = Ident(name)
	}
	return strings.Join(quoted, ", ")
}

// Qualified returns the quoted name of an object. An empty schema is omitted.
func Qualified(schema, name string) string {
	if schema == "" {
		return Ident(name)
	}
	return Ident(schema) + "." + Ident(name)
}

// String returns text as a string literal.
func String(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// Unquote reverses Ident and String. It returns text unchanged unless it is enclosed in quotes.
func Unquote(text string) string {
	last := len(text) - 1
	if last < 1 || text[0] != text[last] || text[0] != '"' && text[0] != '\'' {
		return text
	}
	quote := text[:1]
	return strings.ReplaceAll(text[1:last], quote+quote, quote)
}

// Unescape reverses Escape.
func Unescape(text string) string { return strings.ReplaceAll(text, `""`, `"`) }
