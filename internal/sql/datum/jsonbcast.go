package datum

import (
	"bytes"
	"encoding/hex"
	"regexp"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// ParseJSONB converts JSON text to its normal form.
func ParseJSONB(text string) (Value, error) {
	key, err := appendJSONBKey(nil, text, true)
	return jsonbOfKey(key), err
}

// CastToJSONB is CAST(v AS JSONB).
func CastToJSONB(v Value) (Value, error) {
	if v.kind == Text || v.kind == Blob {
		return ParseJSONB(v.str)
	}
	r, err := ParseJSONB(string(AppendToJSONB(nil, v)))
	if problem.Is(err, problem.OutOfRange) {
		return r, nil // the rows of a JSON column that has become JSONB must stay readable
	}
	return r, err
}

func castFromJSONB(v Value, to Type, how CastOptions) (Value, error) {
	switch {
	case to.Kind == Text || to.Kind == JSON:
		return Value{kind: to.Kind, str: v.str}, nil
	case to.Kind.IsNumeric() && jsonscan.TypeName(v.str) == "number":
		return CastText(TextOf(v.str), to)
	}
	if err := CheckYears(JSONOf(v.str), to); err != nil && (!how.Exact || !how.try) {
		return Value{}, err
	}
	return castFromJSON(v.str, to, how)
}

// AppendToJSONB appends the JSON that to_jsonb makes of v, but not in normal form. A decimal
// keeps its scale, unless that is at least the scale with which a plain NUMERIC is padded.
func AppendToJSONB(dst []byte, v Value) []byte { return appendDocument(dst, v, plainScale) }

// AppendWithScales is like AppendToJSONB, but every decimal keeps its scale.
func AppendWithScales(dst []byte, v Value) []byte {
	return appendDocument(dst, v, numeric.MaxPrecision+1)
}

func appendDocument(dst []byte, v Value, paddedScale uint8) []byte {
	switch k := v.kind; {
	case k == Decimal && v.scale >= paddedScale:
		return bytes.TrimSuffix(bytes.TrimRight(appendText(dst, v), "0"), []byte("."))
	case k == Decimal || k == HugeInt:
		return appendText(dst, v)
	case k == Blob:
		return append(hex.AppendEncode(append(dst, `"\\x`...), []byte(v.str)), '"')
	case k == TimestampTZ:
		return append(dst, bytes.Replace(AppendJSON(nil, v), []byte("Z"), []byte("+00:00"), 1)...)
	case k != List:
		return AppendJSON(dst, v)
	}
	dst = append(dst, '[')
	for i, e := range *v.list {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendDocument(dst, e, paddedScale)
	}
	return append(dst, ']')
}

// TextArray reads a list of texts in PostgreSQL's form, such as {a,"b c"}.
func TextArray(s string) (Value, error) {
	body, opened := strings.CutPrefix(strings.TrimSpace(s), "{")
	var all []Value
	if opened && strings.TrimSpace(body) == "}" {
		return ListOf(nil), nil
	}
	for m := arrayElement.FindStringSubmatch(body); opened && m != nil; m = arrayElement.FindStringSubmatch(body) {
		e := TextOf(arrayEscape.ReplaceAllString(m[1]+m[2], "$1"))
		if strings.EqualFold(m[2], "null") {
			e = Value{}
		}
		if all, body = append(all, e), body[len(m[0]):]; m[3] == "}" {
			return ListOf(all), nil
		}
	}
	return Value{}, problem.New(problem.InvalidValue, "malformed array literal: %q", problem.Shorten(s)).WithHint("write it as {a,b}")
}

var (
	arrayElement = regexp.MustCompile(`(?s)^\s*(?:"((?:[^"\\]|\\.)*)"|((?:[^"\\,{}]|\\.)+?))\s*(,|}$)`)
	arrayEscape  = regexp.MustCompile(`(?s)\\(.)`)
)
