package vector

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"strings"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// rare sets up the reader for INTERVAL and for types that Kalam's columns cannot have. The values of
// the latter are text, as DuckDB prints them.
func (r *Reader) rare(id capi.Type) {
	switch id {
	case capi.TypeInterval:
		r.Name = "INTERVAL"
		r.Decode = func(row int) datum.Value {
			i := At[interval](r.data, row)
			return datum.IntervalOf(i.months, i.days, i.micros)
		}
	case capi.TypeBit:
		r.Name = "BIT"
		r.Decode = func(row int) datum.Value {
			if bits := BytesAt(r.data, row); r.room.take(8 * len(bits)) {
				return datum.TextOf(bitText(bits))
			}
			return datum.Value{}
		}
	case capi.TypeTimeTZ:
		r.Name = "TIMETZ"
		r.Decode = func(row int) datum.Value { return datum.TextOf(timeTZText(*At[uint64](r.data, row))) }
	case capi.TypeTimeNS:
		r.Name = "TIME_NS"
		r.Decode = func(row int) datum.Value { return datum.TextOf(timeNSText(*At[int64](r.data, row))) }
	case capi.TypeBigNum:
		r.Name = "BIGNUM"
		r.Decode = func(row int) datum.Value { return datum.TextOf(bigNumText(BytesAt(r.data, row))) }
	case capi.TypeSQLNull:
		// DuckDB also gives the type INTEGER to a column that is only NULL, and programs expect
		// some type.
		r.Name = "INTEGER"
		r.Decode = func(int) datum.Value { return datum.Value{} }
	default:
		r.Name = "UNKNOWN"
		r.Decode = func(int) datum.Value { return datum.TextOf("(cast this value to TEXT to read it)") }
	}
}

// timestamp sets up the reader for timestamps in seconds, milliseconds or nanoseconds. Values are
// rounded down to microseconds.
func (r *Reader) timestamp(id capi.Type) {
	r.Name = map[capi.Type]string{
		capi.TypeTimestampS: "TIMESTAMP_S", capi.TypeTimestampMS: "TIMESTAMP_MS",
		capi.TypeTimestampNS: "TIMESTAMP_NS",
	}[id]
	micros := func(v int64) int64 { return numeric.FloorDiv(v, 1000) }
	switch id {
	case capi.TypeTimestampS:
		micros = func(v int64) int64 { return v * 1_000_000 }
	case capi.TypeTimestampMS:
		micros = func(v int64) int64 { return v * 1000 }
	}
	r.Decode = func(row int) datum.Value {
		v := *At[int64](r.data, row)
		if v != math.MaxInt64 && v != -math.MaxInt64 { // the infinities are the same in all units
			v = micros(v)
		}
		return datum.IntOf(datum.Timestamp, v)
	}
}

// interval is DuckDB's layout of an INTERVAL.
type interval struct {
	months, days int32
	micros       int64
}

// clockText prints microseconds as [-]hh:mm:ss[.ffffff] without trailing zeros.
func clockText(micros int64) string {
	sign, u := "", uint64(micros)
	if micros < 0 {
		sign, u = "-", -u
	}
	s := fmt.Sprintf("%s%02d:%02d:%02d", sign, u/3_600_000_000, u/60_000_000%60, u/1_000_000%60)
	if f := u % 1_000_000; f != 0 {
		s += strings.TrimRight(fmt.Sprintf(".%06d", f), "0")
	}
	return s
}

func timeNSText(ns int64) string {
	s := clockText(ns / 1_000_000_000 * 1_000_000)
	if f := ns % 1_000_000_000; f != 0 {
		s += strings.TrimRight(fmt.Sprintf(".%09d", f), "0")
	}
	return s
}

// timeTZText prints a time with its offset from UTC. The upper 40 bits are microseconds, the lower
// 24 bits are 57599 less the offset in seconds.
func timeTZText(bits uint64) string {
	offset := 57599 - int64(bits&0xffffff)
	sign := "+"
	if offset < 0 {
		sign, offset = "-", -offset
	}
	s := clockText(int64(bits>>24)) + fmt.Sprintf("%s%02d", sign, offset/3600)
	if offset%3600 != 0 {
		s += fmt.Sprintf(":%02d", offset/60%60)
	}
	return s
}

// bitText prints a bit string. Its first byte is the number of padding bits at the start of the
// second byte.
func bitText(b []byte) string {
	if len(b) < 2 {
		return ""
	}
	var s strings.Builder
	for _, c := range b[1:] {
		fmt.Fprintf(&s, "%08b", c)
	}
	return s.String()[min(int(b[0]), s.Len()):]
}

// bigNumText prints a BIGNUM. It has a header of 3 bytes, whose highest bit is set for positive
// numbers, followed by the big-endian magnitude. All bytes of a negative number are inverted.
func bigNumText(b []byte) string {
	if len(b) < 4 {
		return "0"
	}
	negative := b[0]&0x80 == 0
	digits := append([]byte{}, b[3:]...)
	if negative {
		for i := range digits {
			digits[i] = ^digits[i]
		}
	}
	n := new(big.Int).SetBytes(digits)
	if negative {
		n.Neg(n)
	}
	return n.String()
}

func bigText(negative bool, hi, lo uint64) string {
	n := new(big.Int).SetUint64(hi)
	n.Lsh(n, 64).Or(n, new(big.Int).SetUint64(lo))
	if negative {
		n.Neg(n)
	}
	return n.String()
}

// enum sets up the reader for ENUM. An element is an index into a dictionary, in the smallest
// integer type that the dictionary's size allows.
func (r *Reader) enum(t capi.LogicalType) {
	r.Name, r.EnumName = "TEXT", cmp.Or(WithEnumNames(capi.LogicalTypeGetAlias(t)), "ENUM")
	words := make([]datum.Value, capi.EnumDictionarySize(t))
	for i := range words {
		words[i] = datum.TextOf(capi.EnumDictionaryValue(t, capi.IdxT(i)))
	}
	switch capi.EnumInternalType(t) {
	case capi.TypeUTinyInt:
		r.Decode = func(row int) datum.Value { return words[*At[uint8](r.data, row)] }
	case capi.TypeUSmallInt:
		r.Decode = func(row int) datum.Value { return words[*At[uint16](r.data, row)] }
	default:
		r.Decode = func(row int) datum.Value { return words[*At[uint32](r.data, row)] }
	}
}
