package pgvalue

import (
	"cmp"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

func subtypeOf(oid uint32) uint32 {
	switch oid {
	case Int4Range:
		return Int4
	case Int8Range:
		return Int8
	case NumRange:
		return Numeric
	case DateRange:
		return Date
	case TSRange:
		return Timestamp
	case TSTZRange:
		return TimestampTZ
	}
	return 0
}

// Subtype returns the type of the bounds of a range, and t itself for other types.
func (t Type) Subtype() Type {
	if oid := subtypeOf(t.OID); oid != 0 {
		return Builtin(oid)
	}
	return t
}

// Bound is an end of a range. Lower and upper bounds of one type have the same length and compare as
// strings. The first byte places a missing bound before or after all values. Then comes the value as an
// unsigned number, and a byte that places the bound just before, at or just after the value.
type Bound string

const (
	_ = iota // before
	at
	after
)

// A numeric bound is a multiple of 1e-38, plus an offset that makes it positive.
const numericBoundBytes = 32

var (
	numericBoundScale  = new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(38), nil))
	numericBoundOffset = new(big.Int).Lsh(big.NewInt(1), 8*numericBoundBytes-1)
)

// BoundAt returns the bound that includes v.
func BoundAt(v datum.Value, subtype Type) Bound {
	if k := v.Kind(); subtype.OID != Numeric {
		var n int64
		if k.IsInteger() || k == datum.Date || k == datum.Timestamp || k == datum.TimestampTZ {
			n = v.Int()
		}
		return Bound(append(network.AppendUint64([]byte{at}, uint64(n)^1<<63), at))
	}
	n := new(big.Int)
	if v.Kind() == datum.Decimal || v.Kind().IsInteger() {
		r, _ := new(big.Rat).SetString(v.String())
		n = r.Mul(r, numericBoundScale).Num()
	}
	return Bound(slices.Concat([]byte{at}, n.Add(n, numericBoundOffset).FillBytes(make([]byte, numericBoundBytes)), []byte{at}))
}

// newBound returns the lower bound if outward is -1, and the upper one if it is 1.
func newBound(v datum.Value, subtype Type, inclusive bool, outward int) Bound {
	switch b := BoundAt(v, subtype); {
	case v.IsNull():
		return Bound(append([]byte{byte(at + outward)}, make([]byte, len(b)-1)...))
	case inclusive:
		return b
	default:
		return b.Shifted(-outward)
	}
}

// Shifted returns the bound of the adjacent range: step is -1 for a lower bound, and 1 for an upper one.
func (b Bound) Shifted(step int) Bound { return b[:len(b)-1] + Bound([]byte{b[len(b)-1] + byte(step)}) }

// Missing reports whether the range is unbounded at this end.
func (b Bound) Missing() bool { return b != "" && b[0] != at }

// Inclusive reports whether the range contains the value of b.
func (b Bound) Inclusive() bool { return b != "" && b[len(b)-1] == at }

// Value returns NULL if the range is empty or the bound is missing.
func (b Bound) Value(subtype Type) datum.Value {
	switch {
	case b.Missing():
	case (subtype.Held.Kind.IsInteger() || subtype.Definition().Category == 'D') && len(b) == 8+2:
		return datum.IntOf(subtype.Held.Kind, int64(network.Uint64([]byte(b[1:]))^1<<63))
	case len(b) == numericBoundBytes+2:
		n := new(big.Int).SetBytes([]byte(b[1 : len(b)-1]))
		r := new(big.Rat).SetFrac(n.Sub(n, numericBoundOffset), numericBoundScale.Num())
		scale, _ := r.FloatPrec()
		v, _ := parseNumeric(r.FloatString(scale)) // it was a numeric
		return v
	}
	return datum.Value{}
}

// Range is a range of any type. The zero value is the empty range.
type Range struct{ Lower, Upper Bound }

// RangeOf is the inverse of Key.
func RangeOf(key datum.Value) Range {
	s := Bound(key.Str())
	return Range{s[:len(s)/2], s[len(s)/2:]}
}

// Empty reports whether r contains nothing.
func (r Range) Empty() bool { return r.Lower == "" || r.Lower > r.Upper }

// Key returns the two bounds, or no bytes if r is empty.
func (r Range) Key() datum.Value {
	if r.Empty() {
		r = Range{}
	}
	return datum.StringOf(datum.Blob, string(r.Lower+r.Upper))
}

// NewRange returns the key of a range. NULL is a missing bound.
func NewRange(subtype Type, lower, upper datum.Value, withLower, withUpper bool) (datum.Value, error) {
	if newBound(lower, subtype, true, -1) > newBound(upper, subtype, true, 1) {
		return datum.Value{}, invalid("22000", "range lower bound must be less than or equal to range upper bound")
	}
	r := Range{newBound(lower, subtype, withLower, -1), newBound(upper, subtype, withUpper, 1)}
	var lowerErr, upperErr error
	if !withLower && !r.Empty() {
		r.Lower, lowerErr = r.Lower.canonical(subtype)
	}
	if withUpper && !r.Empty() {
		r.Upper, upperErr = r.Upper.canonical(subtype)
	}
	if err := cmp.Or(lowerErr, upperErr); err != nil {
		return datum.Value{}, err
	}
	return r.Key(), nil
}

// canonical expresses an exclusive lower or inclusive upper bound of a discrete type by the next value.
func (b Bound) canonical(subtype Type) (Bound, error) {
	k := subtype.Held.Kind
	if b.Missing() || !k.IsInteger() && k != datum.Date {
		return b, nil
	}
	switch n := b.Value(subtype).Int(); {
	case k == datum.Date && max(n, -n) == rangeOf(k).infinity:
		return b, nil
	case k == datum.Date && n == rangeOf(k).last:
		return b, errTimeRange
	case n == math.MaxInt64 || k == datum.Integer && n == math.MaxInt32:
		return b, outOfRange("22003", "%s out of range", subtype)
	default:
		return BoundAt(datum.IntOf(k, n+1), subtype).Shifted(int(b[len(b)-1]) - after), nil
	}
}

var rangeText = regexp.MustCompile(strings.ReplaceAll(`(?s)^[\[(]B,B[\])]$`, "B", `(?:[^"\\,)\]]|\\.|"(?:[^"\\]|\\.)*")*`))

func (st Style) parseRange(text string, subtype Type) (datum.Value, error) {
	s := trim(text)
	if strings.EqualFold(s, "empty") {
		return Range{}.Key(), nil
	}
	if len(s) > 2*maxTimeText || !rangeText.MatchString(s) {
		return datum.Value{}, invalid("22P02", "malformed range literal: %s", quoted(text))
	}
	bounds := SplitRecord(s[:len(s)-1] + ")")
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
