package pgvalue

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// MaxLongDigits limits the length of a computed numeric that is not held as a DECIMAL.
const MaxLongDigits = 4000

// LongNumeric returns the text of a number without an exponent, and with all digits of its scale. v may
// also be a text or a JSONB.
func LongNumeric(v datum.Value) (string, error) {
	text := v.String()
	s, negative := cutSign(text)
	whole, rest := cutDigits(s)
	fraction, rest := cutDigits(strings.TrimPrefix(rest, "."))
	if rest == "" && whole != "" && text[0] != '+' && len(text) <= MaxLongDigits {
		return text, nil
	}
	exponent := 0
	if rest != "" && rest[0]|' ' == 'e' {
		if n, err := strconv.ParseInt(rest[1:], 10, 32); err == nil {
			exponent, rest = int(n), ""
		}
	}
	number, point := whole+fraction, len(whole)+exponent
	if rest != "" || number == "" {
		return "", syntaxError("numeric", problem.Shorten(text))
	}
	if max(len(number), point)-min(point, 0) > MaxLongDigits {
		return "", outOfRange("22003", "value overflows numeric format")
	}
	number = strings.Repeat("0", max(0, 1-point)) + number + strings.Repeat("0", max(0, point-len(number)))
	point = max(point, 1)
	text = strings.TrimLeft(number[:point-1], "0") + strings.TrimSuffix(number[point-1:point]+"."+number[point:], ".")
	if negative {
		return "-" + text, nil
	}
	return text, nil
}

// TrimScale removes the trailing zeros of a result of LongNumeric.
func TrimScale(number string) string {
	if !strings.Contains(number, ".") {
		return number
	}
	return strings.TrimSuffix(strings.TrimRight(number, "0"), ".")
}

// holdLong converts a number that a query has returned as a JSONB. It gets the scale of t.Held if that does
// not change how it is shown, and becomes a text if no DECIMAL can hold it.
func (t Type) holdLong(v datum.Value) (datum.Value, error) {
	text, err := LongNumeric(v)
	if err != nil {
		return v, err
	}
	if t.Held.Width == storedScale {
		return datum.ParseOwn(text, t.Held)
	}
	if t.hidesZeros() {
		text = TrimScale(text)
	}
	own, err := parseNumeric(text)
	if err != nil || own.IsLong() {
		return datum.TextOf(text), nil //nolint:nilerr // it has too many digits
	}
	if t.Held.Width == 1 && own.Scale() <= t.Held.Scale {
		if padded, err := datum.CastValue(own, t.Held.Plain()); err == nil {
			return padded, nil
		}
	}
	return own, nil
}

// IsLongArray reports whether t is an array of numerics, and v has its elements as JSONB.
func (t *Type) IsLongArray(v datum.Value) bool {
	return v.Kind() == datum.List && t.Held.Base().Kind == datum.Decimal &&
		slices.ContainsFunc(v.List(), func(e datum.Value) bool { return e.Kind() == datum.JSONB || t.IsLongArray(e) })
}

func (t Type) holdLongArray(v datum.Value) (_ datum.Value, err error) {
	elements := slices.Clone(v.List())
	for i := 0; i < len(elements) && err == nil; i++ {
		if !elements[i].IsNull() {
			elements[i], err = t.Element().Hold(elements[i])
		}
	}
	return datum.ListOf(elements), err
}
