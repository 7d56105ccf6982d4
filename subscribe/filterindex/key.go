package filterindex

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// Supports reports whether the index can look up a limit. It cannot compare intervals by their text.
func Supports(l *operand.Limit) bool {
	return l.Low.Kind() != datum.Interval && l.High.Kind() != datum.Interval && (len(l.Values) == 0 || l.Values[0].Kind() != datum.Interval)
}

func isText(v datum.Value) bool { return v.Kind().Physical() == datum.PhysicalBytes }

func textsOf(values []datum.Value) []string {
	out := make([]string, len(values))
	for i, v := range values {
		out[i] = datum.WithoutScales(v).Str()
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func numbersOf(values []datum.Value) []uint64 {
	out := make([]uint64, len(values))
	for i, v := range values {
		out[i] = numberOf(v)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// numberOf returns a key for equality lookups. Equal values have the same key.
func numberOf(v datum.Value) uint64 {
	if v.Kind() == datum.UUID {
		u := v.UUIDBytes()
		return binary.BigEndian.Uint64(u[:8]) ^ binary.BigEndian.Uint64(u[8:])
	}
	return orderOf(v)
}

// orderOf returns an order-preserving key for values of one type: a greater value never has a
// smaller key. Equal values have the same key; -0 equals 0, and all NaNs are equal.
func orderOf(v datum.Value) uint64 {
	switch v.Kind().Physical() {
	case datum.PhysicalBool:
		if v.Bool() {
			return 1
		}
		return 0
	case datum.PhysicalInt16, datum.PhysicalInt32, datum.PhysicalInt64:
		return orderOfInt(v.Int())
	case datum.PhysicalFloat32, datum.PhysicalFloat64:
		return orderOfFloat(v.Float())
	case datum.PhysicalDecimal:
		return orderOfDecimal(v.DecimalParts())
	case datum.PhysicalUUID:
		u := v.UUIDBytes()
		return binary.BigEndian.Uint64(u[:8])
	case datum.PhysicalNull, datum.PhysicalBytes, datum.PhysicalList:
	}
	panic("filterindex: no number orders values of type " + v.Kind().String())
}

const signBit = 1 << 63

func orderOfInt(i int64) uint64 { return uint64(i) ^ signBit }

func orderOfFloat(f float64) uint64 {
	switch bits := math.Float64bits(f); {
	case f != f:
		return math.MaxUint64 // NaN sorts after all numbers
	case f == 0:
		return signBit
	case bits&signBit != 0:
		return ^bits
	default:
		return bits | signBit
	}
}

// orderOfDecimal returns the key of a decimal. Values that exceed 64 bits are clamped to the least
// or greatest key.
func orderOfDecimal(hi, lo uint64, _ uint8) uint64 {
	switch {
	case hi == uint64(int64(lo)>>63):
		return orderOfInt(int64(lo))
	case hi&signBit != 0:
		return 0
	default:
		return math.MaxUint64
	}
}

// clip is the number of leading bytes of a text that range lookups compare.
const clip = 64

func clipped(s string) string { return s[:min(len(s), clip)] }

// beyondTexts is greater than every clipped text.
var beyondTexts = strings.Repeat("\xff", clip+1)

func numberSpan[F any](l *operand.Limit, e *Entry[F]) span[uint64, F] {
	s := span[uint64, F]{low: 0, high: math.MaxUint64, entry: e}
	if !l.Low.IsNull() {
		s.low = orderOf(l.Low)
	}
	if !l.High.IsNull() {
		s.high = orderOf(l.High)
	}
	return s
}

func textSpan[F any](l *operand.Limit, e *Entry[F]) span[string, F] {
	s := span[string, F]{high: beyondTexts, entry: e}
	if !l.Low.IsNull() {
		s.low = clipped(l.Low.Str())
	}
	if !l.High.IsNull() {
		s.high = clipped(l.High.Str())
	}
	return s
}
