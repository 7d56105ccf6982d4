package builtin

import (
	"math"
	"strings"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// textPartFunctions returns the functions that find or cut parts of a text. Positions and lengths
// are in characters, and positions count from 1.
func textPartFunctions() []function {
	text := datum.TypeOfKind(datum.Text)
	return []function{
		{
			call: "substr(text, from [, count])", aliases: "substring", about: "the substring that starts at position `from`, where 1 is the first character and -1 is the last", example: "substr('kalam', 2, 3)",
			bind: buildSubstr,
		},
		{
			call: "left(text, count)", about: "the first `count` characters; a negative count removes that many characters from the end", example: "left('kalam', 2)",
			bind: strict(text, func(v operand.Arguments) (datum.Value, error) { return leftPart(v[0].RawString(), v[1].Int()) }, datum.Text, datum.BigInt),
		},
		{
			call: "right(text, count)", about: "the last `count` characters; a negative count removes that many characters from the start", example: "right('kalam', 2)",
			bind: strict(text, func(v operand.Arguments) (datum.Value, error) { return rightPart(v[0].RawString(), v[1].Int()) }, datum.Text, datum.BigInt),
		},
		{
			call: "strpos(text, part)", aliases: "instr", grammar: "position", about: "the 1-based position of `part`, or 0 if it is not found; equivalent to `position(part IN text)`", example: "strpos('kalam', 'l')",
			bind: strict(datum.TypeOfKind(datum.BigInt), textPlace, datum.Text, datum.Text),
		},
		{
			call: "trim(text [, characters])", grammar: "btrim", about: "the text with spaces, or the given characters, removed from both ends; equivalent to `btrim`", example: "trim('--a-', '-')",
			bind: trim(true, true),
		},
		{
			call: "ltrim(text [, characters])", about: "the text with spaces, or the given characters, removed from the start", example: "ltrim('--a-', '-')",
			bind: trim(true, false),
		},
		{
			call: "rtrim(text [, characters])", about: "the text with spaces, or the given characters, removed from the end", example: "rtrim('--a-', '-')",
			bind: trim(false, true),
		},
	}
}

func buildSubstr(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) == 2 {
		return strict(datum.TypeOfKind(datum.Text), func(v operand.Arguments) (datum.Value, error) {
			return substring(v[0].RawString(), v[1].Int(), math.MaxUint32)
		}, datum.Text, datum.BigInt)(c, name, xs)
	}
	return strict(datum.TypeOfKind(datum.Text), func(v operand.Arguments) (datum.Value, error) {
		return substring(v[0].RawString(), v[1].Int(), v[2].Int())
	}, datum.Text, datum.BigInt, datum.BigInt)(c, name, xs)
}

func textPlace(v operand.Arguments) (datum.Value, error) {
	at := strings.Index(v[0].RawString(), v[1].RawString())
	if at < 0 {
		return datum.IntOf(datum.BigInt, 0), nil
	}
	return datum.IntOf(datum.BigInt, int64(utf8.RuneCountInString(v[0].RawString()[:at]))+1), nil
}

// trim binds a function that removes white space, or the characters of its second argument, from
// the ends of a text.
func trim(left, right bool) binder {
	spaces := strict(datum.TypeOfKind(datum.Text), func(v operand.Arguments) (datum.Value, error) {
		return datum.TextOf(trimText(v[0].RawString(), left, right, func(r rune) bool { return unicode.Is(unicode.Zs, r) })), nil
	}, datum.Text)
	characters := priced(datum.TypeOfKind(datum.Text), trimPrice, func(v operand.Arguments) (datum.Value, error) {
		return datum.TextOf(trimText(v[0].RawString(), left, right, func(r rune) bool { return strings.ContainsRune(v[1].RawString(), r) })), nil
	}, datum.Text, datum.Text)
	return func(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
		if len(xs) == 1 {
			return spaces(c, name, xs)
		}
		return characters(c, name, xs)
	}
}

func trimText(s string, left, right bool, drop func(rune) bool) string {
	if left {
		s = strings.TrimLeftFunc(s, drop)
	}
	if right {
		s = strings.TrimRightFunc(s, drop)
	}
	return s
}

// substring returns length characters from offset on. A negative offset counts from the end, and a
// negative length takes the characters before offset.
func substring(s string, offset, length int64) (datum.Value, error) {
	const most = math.MaxUint32
	for _, n := range [...]int64{offset, length} {
		if n < -most-1 || n > most {
			return datum.Value{}, problem.New(problem.OutOfRange, "substring to or from %d is out of range", n)
		}
	}
	if length == 0 {
		return datum.TextOf(""), nil
	}
	size := int64(utf8.RuneCountInString(s))
	var start, end int64
	if offset < 0 {
		start = size + offset
		if length < 0 {
			start, end = start+length, start
		} else {
			end = start + length
		}
	} else {
		start = offset - 1
		if length < 0 {
			start, end = start+length, start
		} else {
			end = start + length
		}
	}
	start, end = max(start, 0), min(end, size)
	if start >= end {
		return datum.TextOf(""), nil
	}
	return datum.TextOf(s[datum.ByteOffset(s, start):datum.ByteOffset(s, end)]), nil
}

func leftPart(s string, n int64) (datum.Value, error) {
	if n < 0 {
		n = max(0, int64(utf8.RuneCountInString(s))+n)
	}
	return substring(s, 1, n)
}

func rightPart(s string, n int64) (datum.Value, error) {
	size := int64(utf8.RuneCountInString(s))
	length := min(size, n)
	if n < 0 {
		length = 0
		if n != math.MinInt64 {
			length = size - min(size, -n)
		}
	}
	return substring(s, size-length+1, length)
}
