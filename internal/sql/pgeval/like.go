package pgeval

import (
	"cmp"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

func likeFunctions() []builtin.Extension {
	rewriting := func(rewrite func(pattern, escape string) (string, error)) builtin.Evaluator {
		return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			s, err := rewrite(v[0].Str(), optionalText(v, 1, `\`))
			return datum.TextOf(s), err
		}
	}
	return []builtin.Extension{
		define("pg_like_escape(TEXT, TEXT) TEXT", rewriting(LikeEscape)),
		define("pg_similar_to_escape(TEXT, TEXT?) TEXT", rewriting(SimilarToEscape)),
	}
}

var errEscapeString = invalid("22025", "the escape string must be empty or one character")

// LikeEscape rewrites a LIKE pattern so that its escape character is the backslash.
func LikeEscape(pattern, escape string) (string, error) {
	if utf8.RuneCountInString(escape) > 1 {
		return "", errEscapeString
	}
	var out strings.Builder
	escaped := false
	for _, r := range pattern {
		switch {
		case escaped:
			escaped = false
		case string(r) == escape:
			r, escaped = '\\', true
		case r == '\\':
			out.WriteRune(r)
		}
		out.WriteRune(r)
	}
	return out.String(), nil
}

var similarSymbols = map[rune]string{'%': ".*", '_': ".", '(': "(?:", '\\': `\\`, '.': `\.`, '^': `\^`, '$': `\$`}

// SimilarToEscape converts a SIMILAR TO pattern to one of PostgreSQL's regular expressions.
func SimilarToEscape(pattern, escape string) (string, error) {
	if utf8.RuneCountInString(escape) > 1 {
		return "", errEscapeString
	}
	out, separators := []byte("^(?:"), []string{"){1,1}?(", "){1,1}(?:"}
	escaped, depth, opened := false, 0, 0
	for at, r := range pattern {
		s := string(r)
		switch {
		case escaped && r == '"' && depth == 0:
			if len(separators) == 0 {
				return "", invalid("2200C", "the pattern has more than two escape-double-quote separators")
			}
			s, separators, escaped = separators[0], separators[1:], false
		case escaped:
			s, escaped = `\`+s, false
		case s == escape:
			s, escaped = "", true
		case r == '[':
			depth, opened = depth+1, at+1
		case r == ']' && depth > 0 && strings.TrimPrefix(pattern[opened:at], "^") != "":
			depth--
		case depth == 0 || r == '\\':
			s = cmp.Or(similarSymbols[r], s)
		}
		out = append(out, s...)
	}
	return string(out) + ")$", nil
}
