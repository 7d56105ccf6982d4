package pgvalue

import (
	"cmp"
	"regexp"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

var rangeText = regexp.MustCompile(strings.ReplaceAll(`(?s)^[\[(]B,B[\])]$`, "B", `(?:[^"\\,)\]]|\\.|"(?:[^"\\]|\\.)*")*`))

func (st Style) parseRange(text string, subtype Type) (datum.Value, error) {
	s := trim(text)
	if strings.EqualFold(s, "empty") {
		return Range{}.Key(), nil
	}
	if len(s) > 2*maxTimeText || !rangeText.MatchString(s) {
		return datum.Value{}, invalid("22P02", "malformed range literal: %s", quoted(text))
	}
	bounds := splitRecord(s[:len(s)-1] + ")")
	lower, lowerErr := st.Convert(bounds[0], subtype)
	upper, upperErr := st.Convert(bounds[1], subtype)
	if err := cmp.Or(lowerErr, upperErr); err != nil {
		return datum.Value{}, err
	}
	return NewRange(subtype, lower, upper, s[0] == '[', s[len(s)-1] == ']')
}

func (st Style) appendRange(dst []byte, r Range, subtype Type) []byte {
	if r.Empty() {
		return append(dst, "empty"...)
	}
	bracket := func(b Bound, both string) byte {
		if b.Inclusive() {
			return both[0]
		}
		return both[1]
	}
	dst = st.appendBound(append(dst, bracket(r.Lower, "[(")), r.Lower, subtype)
	return append(st.appendBound(append(dst, ','), r.Upper, subtype), bracket(r.Upper, "])"))
}

func (st Style) appendBound(dst []byte, b Bound, subtype Type) []byte {
	if b.Missing() {
		return dst
	}
	return quoteElement(st.AppendText(dst, b.Value(subtype), &subtype), len(dst))
}

// The binary format has a byte of flags, and a field for each bound that is not missing. A flag of the
// upper bound is the bit after that of the lower one.
const (
	flagEmpty     = 1
	flagInclusive = 2
	flagMissing   = 8
)

func (st Style) appendBinaryRange(dst []byte, r Range, subtype Type) (_ []byte, err error) {
	if r.Empty() {
		return append(dst, flagEmpty), nil
	}
	flags := len(dst)
	dst = append(dst, 0)
	for i, b := range [...]Bound{r.Lower, r.Upper} {
		if b.Inclusive() {
			dst[flags] |= flagInclusive << i
		}
		if b.Missing() {
			dst[flags] |= flagMissing << i
		} else if dst, err = st.AppendField(dst, b.Value(subtype), &subtype); err != nil {
			break
		}
	}
	return dst, err
}

func (st Style) parseBinaryRange(src []byte, subtype Type) (datum.Value, error) {
	if len(src) == 0 {
		return datum.Value{}, errBinary
	}
	flags := src[0]
	var present []int
	for i := range 2 {
		if flags&(flagEmpty|flagMissing<<i) == 0 {
			present = append(present, i)
		}
	}
	values, err := st.parseFields(src[1:], len(present), subtype)
	if err != nil || flags&flagEmpty != 0 {
		return Range{}.Key(), err
	}
	var bounds [2]datum.Value
	for i, v := range values {
		if bounds[present[i]] = v; v.IsNull() {
			return v, errBinary
		}
	}
	return NewRange(subtype, bounds[0], bounds[1], flags&flagInclusive != 0, flags&(flagInclusive<<1) != 0)
}
