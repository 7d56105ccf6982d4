package expr

import (
	"encoding/binary"
	"math"
	"strings"
)

// Value is one SQL value of any type, NULL included. Values are immutable and cheap to copy (no
// allocation for scalars). The zero Value is NULL.
//
// Representation by kind:
//
//	Bool                 lo = 0 or 1
//	SmallInt … BigInt    int64(lo)
//	Real, Double         math.Float64frombits(lo)  (a Real holds a float32's value exactly)
//	Decimal              two's complement 128-bit hi:lo, unscaled; scale beside it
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
	lo    uint64
	hi    uint64
	str   string
	list  *[]Value
}

// Infinities of dates and timestamps, as DuckDB stores them.
const (
	infinityDate      = math.MaxInt32
	infinityTimestamp = math.MaxInt64
)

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
	if !k.Physical().isInt() {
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

func decimalOf(u int128, scale uint8) Value {
	return Value{kind: Decimal, hi: uint64(u.hi), lo: u.lo, scale: scale}
}

func hugeOf(u int128) Value { return Value{kind: hugeInt, hi: uint64(u.hi), lo: u.lo} }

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
	if !v.kind.Physical().isInt() {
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

// int128 returns the unscaled value of a Decimal or the value of a hugeInt.
func (v Value) int128() int128 { return int128{hi: int64(v.hi), lo: v.lo} }

func (v Value) float() float64 { return math.Float64frombits(v.lo) }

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
	return compareSame(a, b)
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

// compareSame compares two values of the same kind. Neither may be NULL.
func compareSame(a, b Value) int {
	switch a.kind.Physical() {
	case PhysicalBool, PhysicalInt16, PhysicalInt32, PhysicalInt64:
		return compareInt(int64(a.lo), int64(b.lo))
	case PhysicalBytes:
		if a.kind.HasSortKey() && a.str != b.str {
			return compareString(a.SortKey(), b.SortKey())
		}
		return compareString(a.str, b.str)
	case PhysicalFloat32, PhysicalFloat64:
		return compareFloat(a.float(), b.float())
	case PhysicalDecimal:
		return compareDecimal(a, b)
	case PhysicalUUID:
		return compareWide(a.hi, a.lo, b.hi, b.lo)
	case PhysicalList:
		return compareList(*a.list, *b.list)
	case PhysicalNull:
		return 0
	default: // an intermediate result
		return a.int128().cmp(b.int128())
	}
}

func compareInt(a, b int64) int {
	if a < b {
		return -1
	}
	if a > b {
		return 1
	}
	return 0
}

func compareString(a, b string) int {
	if a == b {
		return 0
	}
	if a < b {
		return -1
	}
	return 1
}

// compareFloat orders NaN after all numbers. NaN equals itself, and -0 equals 0.
func compareFloat(a, b float64) int {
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

// compareList compares the first elements that differ, then the lengths. A NULL element is greater
// than any other.
func compareList(a, b []Value) int {
	for i := 0; i < len(a) && i < len(b); i++ {
		if c := Compare(a[i], b[i]); c != 0 {
			return c
		}
	}
	return compareInt(int64(len(a)), int64(len(b)))
}

// Canonical returns one value for all that GROUP BY and DISTINCT treat as equal to v: it turns -0
// into 0. Equal values of one type then have the same bytes in AppendValue.
func Canonical(v Value) Value {
	switch {
	case isFloat(v.kind) && v.float() == 0:
		v.lo = 0
	case v.kind == JSONB:
		v.str = trimScales(v.str)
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
