package pgcatalog

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

func either[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

// when returns x or the zero value.
func when[T any](condition bool, x T) (zero T) { return either(condition, x, zero) }

func each[S, T any](list []S, f func(S) T) (out []T) {
	for _, item := range list {
		out = append(out, f(item))
	}
	return out
}

// number returns 0 unless text is an integer.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

var literal = sqlquote.String

var keywords = sync.OnceValue(func() map[string]pg.KeywordKind {
	text := strings.Join(slices.Collect(maps.Keys(pg.Token_value)), " ") + " "
	text = strings.ToLower(strings.ReplaceAll(text, "_P ", " "))
	scanned, _ := pg.Scan(text) // words are always valid
	all := map[string]pg.KeywordKind{}
	for _, t := range scanned.GetTokens() {
		if t.KeywordKind != pg.KeywordKind_NO_KEYWORD {
			all[text[t.Start:t.End]] = t.KeywordKind
		}
	}
	return all
})

// Identifier quotes a name if that is necessary.
func Identifier(name string) string {
	name = catalog.UnescapedName(name)
	plain := name != "" && name[0] > '9' && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_") == ""
	return either(plain && keywords()[name] <= pg.KeywordKind_UNRESERVED_KEYWORD, name, sqlquote.Ident(name))
}

func identifierList(names []string) string {
	return "(" + strings.Join(each(names, Identifier), ", ") + ")"
}

// nameParts splits a qualified name. It returns nil if the syntax is invalid.
func nameParts(text string) (parts []string) {
	for m := namePart().FindStringSubmatch(text); m != nil; m = namePart().FindStringSubmatch(text) {
		folded := strings.Map(func(r rune) rune { return either(r <= 'Z', unicode.ToLower(r), r) }, m[2])
		parts, text = append(parts, sqlquote.Unescape(m[1])+folded), text[len(m[0]):]
		if m[3] == "" {
			return parts
		}
	}
	return nil
}

var namePart = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\s*(?:"((?:[^"]|"")+)"|([^\s".]+))\s*(\.|$)`) })

// splitName parses the name of an object in the argument of a function. schema may be empty.
func splitName(text string) (schema, name string, _ error) {
	parts := nameParts(text)
	if parts == nil || len(parts) > 3 || len(parts) == 3 && parts[0] != Database {
		return "", "", problem.New(problem.InvalidValue, "invalid name syntax").WithState("42602")
	}
	parts = slices.Insert(parts, 0, "")
	return parts[len(parts)-2], parts[len(parts)-1], nil
}

// parseIdent is stricter than splitName: each part must be an identifier.
func parseIdent(_ *snapshot, a arguments) (any, error) {
	parts := nameParts(a.text(0))
	for t := range parse.Tokens(a.text(0)) {
		parts = when(t.Name() != "" || t.IsSymbol("."), parts)
	}
	if parts == nil {
		return nil, problem.New(problem.InvalidValue, "string is not a valid identifier: %q", a.text(0)).WithState("22023")
	}
	return parts, nil
}

// filtered returns a new list of the items that keep accepts.
func filtered[T any](list []T, keep func(T) bool) (out []T) {
	for _, item := range list {
		if keep(item) {
			out = append(out, item)
		}
	}
	return out
}
