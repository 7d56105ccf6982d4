package pgeval

import (
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// numberPicture matches the supported formats of numbers. Its groups are FM, a literal, a sign, the
// whole digits, the decimal point, the fraction, a sign or TH, and a literal.
var numberPicture = regexp.MustCompile(
	`^(FM|fm)?([^\w.,"\\]*)(S?)([09][09,G]*)(?:([.D])([09]+))?(S|MI|TH|th)?([^\w.,"\\]*)$`)

func numberToChar(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	if err := reserve(b, 1024+elementBytes*len(v[1].Str())); err != nil || v[1].Str() == "" {
		return v[1], err
	}
	m := numberPicture.FindStringSubmatch(v[1].Str())
	if m == nil || m[3] != "" && m[7] != "" || len(m[0]) > 200 {
		return datum.Value{}, unsupported("the number format %.60q", v[1].Str())
	}
	digits, err := roundedDigits(v[0], len(m[6]))
	if err != nil {
		return datum.Value{}, err
	}
	digits, negative := strings.CutPrefix(digits, "-")
	compact := m[1] != ""
	body := placeDigits(digits, m[4], m[6], compact)
	blank := choose(compact, "", " ")
	before, after := choose(negative, "-", choose(m[3]+m[7] == "S", "+", blank)), ""
	if m[7] == "S" || m[7] == "MI" {
		before, after = "", before
	} else if !negative && !strings.ContainsAny(body, ".#") {
		after = ordinalSuffix(body, m[7])
	}
	whole, _, _ := strings.Cut(body, ".")
	return datum.TextOf(m[2] + strings.Repeat(blank, len(m[4])-len(whole)) + before + body + after + m[8]), nil
}

// roundedDigits returns a number with scale digits after the point, or those that a float has.
func roundedDigits(v datum.Value, scale int) (string, error) {
	if k := v.Kind(); k == datum.Real || k == datum.Double {
		if math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0) {
			return "", unsupported("formatting %s", v)
		}
		room := choose(k == datum.Real, 6, 15) - len(strconv.FormatFloat(math.Abs(v.Float()), 'f', 0, 64))
		return strconv.FormatFloat(v.Float(), 'f', max(min(scale, room), 0), 64), nil
	} else if k != datum.Decimal && !k.IsInteger() {
		return "", unsupported("formatting %s as a number", k)
	}
	exact, _ := new(big.Rat).SetString(v.String())
	s := exact.FloatString(scale)
	return choose(strings.Trim(s, "-0.") == "", strings.TrimPrefix(s, "-"), s), nil
}

// placeDigits fills the places before and after the point. The result has no sign or leading spaces.
func placeDigits(digits, wholePlaces, fractionPlaces string, compact bool) string {
	whole, fraction, point := strings.Cut(digits, ".")
	if n := strings.Count(wholePlaces, "9") + strings.Count(wholePlaces, "0"); len(whole) > n {
		whole, fraction = strings.Repeat("#", n), strings.Repeat("#", len(fraction))
	}
	if compact {
		required := min(strings.LastIndex(fractionPlaces, "0")+1, len(fraction))
		fraction = fraction[:max(len(strings.TrimRight(fraction, "0")), required)]
	}
	if whole == "0" && fraction != "" {
		whole = ""
	}
	var out []byte
	for i := len(wholePlaces) - 1; i >= 0 && (whole != "" || strings.Contains(wholePlaces[:i+1], "0")); i-- {
		switch {
		case wholePlaces[i] == ',' || wholePlaces[i] == 'G':
			out = append(out, ',')
		case whole == "":
			out = append(out, '0')
		default:
			out, whole = append(out, whole[len(whole)-1]), whole[:len(whole)-1]
		}
	}
	slices.Reverse(out)
	return string(out) + choose(point, ".", "") + fraction
}
