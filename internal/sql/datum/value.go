// Package datum defines SQL types and values, with their casts, their costs, and their text, JSON and
// stored forms. Results match DuckDB's in the time zone UTC.
package datum

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/numeric"
)

// Value is one SQL value of any type, NULL included. Values are immutable and cheap to copy (no
// allocation for scalars). The zero Value is NULL.
//
// Representation by kind:
//
//	Bool                 lo = 0 or 1
//	SmallInt … BigInt    int64(lo)
//	Real, Double         math.Float64frombits(lo)  (a Real holds a float32's value exactly)
//	Decimal              two's complement 128-bit hi:lo, unscaled; scale beside it; see owndigits.go for own and str
//	Text, JSON, Blob     str
//	JSONB, Interval      str, in normal form
//	Date                 int64(lo) days since 1970-01-01
//	Time                 int64(lo) microseconds since midnight
//	Timestamp, ...TZ     int64(lo) microseconds since 1970-01-01 00:00 (UTC for TZ)
//	UUID                 hi:lo big endian
//	List                 list
type Value struct {
	kind  Kind
	scale uint8
	own   uint16
	lo    uint64
	hi    uint64
	str   string
	list  *[]Value
}

// BoolOf returns a BOOLEAN.
func BoolOf(b bool) Value {
	if b {
		return Value{kind: Bool, lo: 1}
	}
	return Value{kind: Bool}
}

// IntOf returns a value of an integer kind, or of Date, Time, Timestamp or TimestampTZ. i must be
// in the range of the kind.
func IntOf(k Kind, i int64) Value {
	if !k.Physical().IsInt() {
		k.refuse("IntOf")
	}
	return Value{kind: k, lo: uint64(i)}
}

// FloatOf returns a Real or Double. A Real is rounded to a float32.
func FloatOf(k Kind, f float64) Value {
	if p := k.Physical(); p == PhysicalFloat32 {
		f = float64(float32(f))
	} else if p != PhysicalFloat64 {
		k.refuse("FloatOf")
	}
	return Value{kind: k, lo: math.Float64bits(f)}
}

// StringOf returns a value of a kind whose values are texts or bytes, such as Text, JSON or Blob. s
// must be valid for the kind.
func StringOf(k Kind, s string) Value {
	if k.Physical() != PhysicalBytes {
		panic("expr: StringOf of " + k.String())
	}
	return Value{kind: k, str: s}
}

// DecimalOf returns the decimal whose unscaled value is the two's complement number hi:lo. scale is
// the number of digits after the point.
func DecimalOf(hi, lo uint64, scale uint8) Value {
	return Value{kind: Decimal, hi: hi, lo: lo, scale: scale}
}

// ScaledOf returns the decimal u / 10^scale.
func ScaledOf(u numeric.Int128, scale uint8) Value {
	return Value{kind: Decimal, hi: uint64(u.Hi), lo: u.Lo, scale: scale}
}

// HugeOf returns a HUGEINT.
func HugeOf(u numeric.Int128) Value { return Value{kind: HugeInt, hi: uint64(u.Hi), lo: u.Lo} }

// TextOf returns a TEXT.
func TextOf(s string) Value { return Value{kind: Text, str: s} }

// JSONOf returns a JSON value. s must be valid JSON.
func JSONOf(s string) Value { return Value{kind: JSON, str: s} }

// BlobOf returns a BLOB with a copy of b.
func BlobOf(b []byte) Value { return Value{kind: Blob, str: string(b)} }

// UUIDOf returns a UUID.
func UUIDOf(u [16]byte) Value {
	return Value{kind: UUID, hi: binary.BigEndian.Uint64(u[:8]), lo: binary.BigEndian.Uint64(u[8:])}
}

// ListOf returns a list. The elements must all be of one type or NULL. The list keeps vs, so it
// must not be changed afterwards.
func ListOf(vs []Value) Value { return Value{kind: List, list: &vs} }

// Kind returns the kind of v, which is Null for NULL.
func (v Value) Kind() Kind { return v.kind }

// IsNull reports whether v is NULL.
func (v Value) IsNull() bool { return v.kind == Null }

func (v Value) wrong(want string) string {
	return "expr: " + want + " of a value of kind " + v.kind.String()
}

// refuse panics with what wrong returns. It keeps the accessors small enough to be inlined.
//
//go:noinline
func (k Kind) refuse(want string) { panic(Value{kind: k}.wrong(want)) }

// Bool returns the value of a BOOLEAN. Like the other accessors, it panics if v is of another kind.
func (v Value) Bool() bool {
	if v.kind != Bool {
		v.kind.refuse("Bool")
	}
	return v.lo != 0
}

// Int returns the value of an integer, or the number of days or microseconds that a date or time
// stands for.
func (v Value) Int() int64 {
	if !v.kind.Physical().IsInt() {
		v.kind.refuse("Int")
	}
	return int64(v.lo)
}

// Float returns the value of a Real or Double.
func (v Value) Float() float64 {
	if p := v.kind.Physical(); p != PhysicalFloat32 && p != PhysicalFloat64 {
		v.kind.refuse("Float")
	}
	return math.Float64frombits(v.lo)
}

// DecimalParts returns the unscaled value of a decimal, as the two's complement number hi:lo, and
// its scale.
func (v Value) DecimalParts() (hi, lo uint64, scale uint8) {
	if v.kind != Decimal {
		panic(v.wrong("DecimalParts"))
	}
	return v.hi, v.lo, v.scale
}

// Str returns the text of a Text or JSON, or the bytes of a Blob.
func (v Value) Str() string {
	if v.kind.Physical() != PhysicalBytes {
		v.kind.refuse("Str")
	}
	return v.str
}

// UUIDBytes returns the bytes of a UUID.
func (v Value) UUIDBytes() [16]byte {
	if v.kind != UUID {
		panic(v.wrong("UUIDBytes"))
	}
	var u [16]byte
	binary.BigEndian.PutUint64(u[:8], v.hi)
	binary.BigEndian.PutUint64(u[8:], v.lo)
	return u
}

// List returns the elements of a list. They must not be changed.
func (v Value) List() []Value {
	if v.kind != List {
		panic(v.wrong("List"))
	}
	return *v.list
}

// Unscaled returns the unscaled value of a Decimal or the value of a HugeInt.
func (v Value) Unscaled() numeric.Int128 { return numeric.Int128{Hi: int64(v.hi), Lo: v.lo} }

// WithUnscaled returns a value with the kind and scale of v.
func (v Value) WithUnscaled(u numeric.Int128) Value {
	v.hi, v.lo = uint64(u.Hi), u.Lo
	return v
}

// Scale returns the number of digits after the decimal point of a Decimal.
func (v Value) Scale() uint8 { return v.scale }

// String returns the text that CAST(v AS TEXT) returns, or "NULL".
func (v Value) String() string { return string(appendText(nil, v)) }

// Size returns the approximate number of bytes of memory that v takes.
func (v Value) Size() int {
	n := 48 + len(v.str)
	if v.list != nil {
		n += 24
		for _, e := range *v.list {
			n += e.Size()
		}
	}
	return n
}

// Compare returns -1, 0 or 1 for two values of one type, in the order of ORDER BY ASC: NULL comes
// last and NaN after all numbers, and texts and blobs are compared by their bytes. Decimals may
// have different scales. Enums need Type.Comparer.
func Compare(a, b Value) int {
	switch {
	case a.kind == Null || b.kind == Null:
		return compareNulls(a, b)
	case a.kind != b.kind:
		panic(b.wrong("Compare with " + a.kind.String()))
	}
	return CompareSame(a, b)
}

func compareNulls(a, b Value) int {
	if a.kind == b.kind {
		return 0
	}
	if a.kind == Null {
		return 1
	}
	return -1
}

// CompareSame compares two values of the same kind. Neither may be NULL.
func CompareSame(a, b Value) int {
	switch a.kind.Physical() {
	case PhysicalBool, PhysicalInt16, PhysicalInt32, PhysicalInt64:
		return cmp.Compare(int64(a.lo), int64(b.lo))
	case PhysicalBytes:
		if a.kind.HasSortKey() && a.str != b.str {
			return strings.Compare(a.SortKey(), b.SortKey())
		}
		return strings.Compare(a.str, b.str)
	case PhysicalFloat32, PhysicalFloat64:
		return CompareFloat(a.RawFloat(), b.RawFloat())
	case PhysicalDecimal:
		return compareDecimal(a, b)
	case PhysicalUUID:
		return numeric.CompareWide(a.hi, a.lo, b.hi, b.lo)
	case PhysicalList:
		return slices.CompareFunc(*a.list, *b.list, Compare)
	case PhysicalNull:
		return 0
	default: // an intermediate result
		return a.Unscaled().Cmp(b.Unscaled())
	}
}

// CompareFloat orders NaN after all numbers. NaN equals itself, and -0 equals 0.
func CompareFloat(a, b float64) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	case a == b:
		return 0
	case a == a: // b is NaN
		return -1
	case b == b: // a is NaN
		return 1
	}
	return 0
}

// Canonical returns one value for all that GROUP BY and DISTINCT treat as equal to v: it turns -0
// into 0. Equal values of one type then have the same bytes in AppendValue.
func Canonical(v Value) Value {
	switch {
	case v.kind.IsFloat() && v.RawFloat() == 0:
		v.lo = 0
	case v.kind == Decimal:
		v.own = 0
	case v.kind == JSONB:
		v.str = TrimScales(v.str)
	case v.kind == Interval:
		return canonicalInterval(v)
	case v.kind == List:
		elems := make([]Value, len(*v.list))
		for i, e := range *v.list {
			elems[i] = Canonical(e)
		}
		return ListOf(elems)
	}
	return v
}

// Clone returns a copy of v that shares no memory with it. Use it to keep a value longer than the
// row that it comes from.
func (v Value) Clone() Value {
	v.str = strings.Clone(v.str)
	if v.list != nil {
		elems := make([]Value, len(*v.list))
		for i, e := range *v.list {
			elems[i] = e.Clone()
		}
		v.list = &elems
	}
	return v
}

// The Raw accessors do not check the kind. They are for compiled expressions, whose types are known.

// RawInt is Int, or 1 for TRUE and 0 for FALSE.
func (v Value) RawInt() int64 { return int64(v.lo) }

// RawFloat is Float.
func (v Value) RawFloat() float64 { return math.Float64frombits(v.lo) }

// RawString is Str, the document of a list, or empty.
func (v Value) RawString() string { return v.str }

// RawList returns the elements of a list, or nil. The pointer identifies the list.
func (v Value) RawList() *[]Value { return v.list }

// RawIntOf is IntOf without its check of the kind.
func RawIntOf(k Kind, i int64) Value { return Value{kind: k, lo: uint64(i)} }

// compareDecimal compares two decimals exactly, whatever their scales.
func compareDecimal(a, b Value) int {
	if a.str != "" || b.str != "" {
		return compareLong(a, b)
	}
	x, y := a.Unscaled(), b.Unscaled()
	if a.scale == b.scale {
		return x.Cmp(y)
	}
	if a.scale > b.scale {
		return -compareDecimal(b, a)
	}
	// x has fewer digits after the point: compare the whole parts, then the fractions.
	p := numeric.Pow10(int(b.scale - a.scale))
	whole, frac := y.QuoRem(p)
	if c := x.Cmp(whole); c != 0 {
		return c
	}
	return numeric.Int128{}.Cmp(frac)
}

// SortKey returns bytes that compare like v, which is a JSONB or an INTERVAL.
func (v Value) SortKey() string {
	if v.kind == Interval {
		return intervalKey(v)
	}
	key, _ := appendJSONBKey(nil, v.str, false) // a JSONB value is valid
	return string(key)
}
