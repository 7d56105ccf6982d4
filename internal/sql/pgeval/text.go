package pgeval

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

func textFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_hashtext(TEXT) INTEGER", hashText),
		define("pg_substr(TEXT, INTEGER, INTEGER?) TEXT", substring),
		define("pg_overlay(TEXT, TEXT, INTEGER, INTEGER?) TEXT", overlay),
		define("pg_lpad(TEXT, INTEGER, TEXT?) TEXT", padded(true)),
		define("pg_rpad(TEXT, INTEGER, TEXT?) TEXT", padded(false)),
		define("pg_split_part(TEXT, TEXT, INTEGER) TEXT", splitPart),
		calledOnNull(define("pg_string_to_array(TEXT, TEXT, TEXT?) JSON", stringToArray)),
		define("pg_upper(TEXT) TEXT", mapText(strings.ToUpper)),
		define("pg_initcap(TEXT) TEXT", mapText(initcap)),
		define("pg_reverse(TEXT) TEXT", mapText(func(s string) string {
			runes := []rune(s)
			slices.Reverse(runes)
			return string(runes)
		})),
		define("pg_chr(INTEGER) TEXT", character),
		define("pg_to_hex(BIGINT, INTEGER) TEXT", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return datum.TextOf(strconv.FormatUint(uint64(v[0].Int())&(1<<uint(v[1].Int())-1), 16)), nil
		}),
	}
}

func mapText(f func(string) string) builtin.Evaluator {
	return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) { return datum.TextOf(f(v[0].Str())), nil }
}

// optionalText returns the argument at the index i, or a default if the call omits it.
func optionalText(v []datum.Value, i int, otherwise string) string {
	if i < len(v) {
		return textOrEmpty(v[i])
	}
	return otherwise
}

// textOrEmpty returns the bytes of a value that is held as a string, and "" for others and for NULL.
func textOrEmpty(v datum.Value) string {
	if v.Kind().Physical() != datum.PhysicalBytes {
		return ""
	}
	return v.Str()
}

func intResult(n int) (datum.Value, error) {
	return datum.IntOf(datum.Integer, int64(n)), nil
}

// reserve charges b for building n bytes.
func reserve(b *meter.Budget, n int) error {
	return b.Spend(datum.Cost{Steps: int64(n), Bytes: int64(n)})
}

// elementBytes is what an element of a list takes in addition to its text.
const elementBytes = 64

// offsetAfter returns the size of the first n characters of a text, or bytes of a blob.
func offsetAfter(v datum.Value, n int64) int {
	s := v.Str()
	if v.Kind() == datum.Blob || n >= int64(len(s)) {
		return int(max(min(n, int64(len(s))), 0))
	}
	return datum.ByteOffset(s, n)
}

var errNegativeLength = invalid("22011", "negative substring length not allowed")

func substring(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	s, skipped := v[0].Str(), v[1].Int()-1
	if len(v) == 3 {
		if v[2].Int() < 0 {
			return datum.Value{}, errNegativeLength
		}
		s = s[:offsetAfter(v[0], skipped+v[2].Int())]
	}
	return datum.StringOf(v[0].Kind(), s[offsetAfter(v[0], skipped):]), nil
}

func overlay(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	s, kept, replaced := v[0].Str(), v[2].Int()-1, int64(len(v[1].Str()))
	switch {
	case kept < 0:
		return datum.Value{}, errNegativeLength
	case len(v) == 4:
		replaced = v[3].Int()
	case v[0].Kind() == datum.Text:
		replaced = int64(utf8.RuneCountInString(v[1].Str()))
	}
	return datum.StringOf(v[0].Kind(), s[:offsetAfter(v[0], kept)]+v[1].Str()+s[offsetAfter(v[0], kept+replaced):]), nil
}

func padded(left bool) builtin.Evaluator {
	return func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
		s, fill := v[0].Str()[:offsetAfter(v[0], v[1].Int())], optionalText(v, 2, " ")
		missing, unit := int(v[1].Int())-utf8.RuneCountInString(s), utf8.RuneCountInString(fill)
		if missing <= 0 || unit == 0 {
			return datum.TextOf(s), nil
		}
		if err := reserve(b, missing/unit*len(fill)); err != nil {
			return datum.Value{}, err
		}
		fill = strings.Repeat(fill, missing/unit) + fill[:offsetAfter(datum.TextOf(fill), int64(missing%unit))]
		if left {
			return datum.TextOf(fill + s), nil
		}
		return datum.TextOf(s + fill), nil
	}
}

func splitPart(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	s, separator, n := v[0].Str(), v[1].Str(), int(v[2].Int())
	switch {
	case n == 0:
		return datum.Value{}, invalid("22023", "field position must not be zero")
	case separator == "" && (n == 1 || n == -1):
		return v[0], nil
	case separator == "":
		return datum.TextOf(""), nil
	case n < 0:
		n += strings.Count(s, separator) + 2
	}
	for part := range strings.SplitSeq(s, separator) {
		if n--; n == 0 {
			return datum.TextOf(part), nil
		}
	}
	return datum.TextOf(""), nil
}

func stringToArray(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	s, separator := textOrEmpty(v[0]), textOrEmpty(v[1])
	if v[0].IsNull() {
		return datum.Value{}, nil
	} else if s == "" {
		return datum.ListOf(nil), nil
	}
	parts := []string{s}
	if separator != "" || v[1].IsNull() {
		if err := reserve(b, elementBytes*strings.Count(s, separator)); err != nil {
			return datum.Value{}, err
		}
		parts = strings.Split(s, separator)
	}
	list := make([]datum.Value, len(parts))
	for i, part := range parts {
		if len(v) < 3 || v[2].IsNull() || v[2].Str() != part {
			list[i] = datum.TextOf(part)
		}
	}
	return datum.ListOf(list), nil
}

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

func initcap(s string) string {
	previous := ' '
	return strings.Map(func(r rune) rune {
		inWord := isAlphanumeric(previous)
		if previous = r; inWord {
			return unicode.ToLower(r)
		}
		return unicode.ToUpper(r)
	}, s)
}

func character(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	r := rune(v[0].Int())
	if r < 0 {
		return datum.Value{}, invalid("22023", "character number must be positive")
	} else if r == 0 || !utf8.ValidRune(r) {
		return datum.Value{}, invalid("54000", "%d is not the number of a permitted character", r)
	}
	return datum.TextOf(string(r)), nil
}
