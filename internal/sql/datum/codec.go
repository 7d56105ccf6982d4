package datum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// ErrMalformed reports bytes that do not encode a value or node: they are damaged, or of a newer
// format.
var ErrMalformed = errors.New("expr: malformed encoding")

// MaxDepth bounds the nesting of nodes and lists, for the decoders and for Compile.
const MaxDepth = 200

// AppendValue appends v's binary form: one byte of kind, then by its physical type
//
//	PhysicalBool               1 byte, 0 or 1
//	PhysicalInt16, 32, 64      zig-zag varint
//	PhysicalFloat32            4 bytes, little endian IEEE 754
//	PhysicalFloat64            8 bytes, little endian IEEE 754
//	PhysicalDecimal            1 byte scale, 16 bytes little endian two's complement; if the scale has
//	                           the bit 0x80, then Value.OwnDigits: a uvarint, a uvarint length, bytes
//	PhysicalUUID               16 bytes
//	PhysicalBytes              uvarint length, bytes
//	PhysicalList               uvarint count, values
//
// Equal values have equal bytes; every NaN is one value.
func AppendValue(dst []byte, v Value) []byte {
	if v.kind >= TinyInt {
		panic(v.wrong("encoding"))
	}
	dst = append(dst, byte(v.kind))
	switch v.kind.Physical() {
	case PhysicalNull:
		return dst
	case PhysicalBool:
		return append(dst, byte(v.lo))
	case PhysicalInt16, PhysicalInt32, PhysicalInt64:
		return binary.AppendVarint(dst, int64(v.lo))
	case PhysicalFloat32:
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(canonicalNaN(v.RawFloat()))))
	case PhysicalFloat64:
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(canonicalNaN(v.RawFloat())))
	case PhysicalDecimal:
		return appendDecimal(dst, v)
	case PhysicalUUID:
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, v.hi), v.lo)
	case PhysicalBytes:
		return append(binary.AppendUvarint(dst, uint64(len(v.str))), v.str...)
	case PhysicalList:
		dst = binary.AppendUvarint(dst, uint64(len(*v.list)))
		for _, e := range *v.list {
			dst = AppendValue(dst, e)
		}
		return dst
	default:
		panic(v.wrong("encoding"))
	}
}

// hasOwnDigits is a bit in the encoded scale of a decimal.
const hasOwnDigits = 0x80

func appendDecimal(dst []byte, v Value) []byte {
	scale := v.scale
	if v.HasOwnDigits() {
		scale |= hasOwnDigits
	}
	dst = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(append(dst, scale), v.lo), v.hi)
	if scale == v.scale {
		return dst
	}
	return append(binary.AppendUvarint(binary.AppendUvarint(dst, uint64(v.own)), uint64(len(v.str))), v.str...)
}

func canonicalNaN(f float64) float64 {
	if f != f {
		return math.NaN()
	}
	return f
}

// DecodeValue reads a value from the beginning of src and returns the number of bytes it took. The
// error wraps ErrMalformed. No input makes it panic or allocate without bound.
func DecodeValue(src []byte) (Value, int, error) {
	d := Decoder{src: src}
	v := d.Value(0)
	if d.err != nil {
		return Value{}, 0, d.err
	}
	return v, d.pos, nil
}

// Decoder reads from src. After the first error, which it keeps, it returns zero values.
type Decoder struct {
	src []byte
	pos int
	err error
}

// NewDecoder returns a Decoder at the start of src.
func NewDecoder(src []byte) Decoder { return Decoder{src: src} }

// Err returns the first error.
func (d *Decoder) Err() error { return d.err }

// AtEnd reports whether no input remains.
func (d *Decoder) AtEnd() bool { return d.pos == len(d.src) }

// Fail stops decoding with ErrMalformed.
func (d *Decoder) Fail() { d.FailWith(ErrMalformed) }

// FailWith stops decoding with err, unless an earlier error has stopped it.
func (d *Decoder) FailWith(err error) {
	if d.err == nil {
		d.err = err
	}
	d.pos = len(d.src)
}

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if d.pos >= len(d.src) {
		d.Fail()
		return 0
	}
	d.pos++
	return d.src[d.pos-1]
}

func (d *Decoder) take(n uint64) []byte {
	if n > uint64(len(d.src)-d.pos) {
		d.Fail()
		return nil
	}
	b := d.src[d.pos : d.pos+int(n)]
	d.pos += int(n)
	return b
}

// fixed takes n bytes. It returns zeros if there are fewer.
func (d *Decoder) fixed(n int) []byte {
	if b := d.take(uint64(n)); b != nil {
		return b
	}
	return make([]byte, n)
}

// Uvarint reads an unsigned varint, which must have its shortest encoding.
func (d *Decoder) Uvarint() uint64 {
	u, n := binary.Uvarint(d.src[d.pos:])
	if n <= 0 || n > 1 && d.src[d.pos+n-1] == 0 {
		d.Fail()
		return 0
	}
	d.pos += n
	return u
}

func (d *Decoder) varint() int64 {
	u := d.Uvarint()
	return int64(u>>1) ^ -int64(u&1)
}

// Count reads the number of items that follow, each of which takes at least one byte.
func (d *Decoder) Count() int {
	n := d.Uvarint()
	if n > uint64(len(d.src)-d.pos) {
		d.Fail()
		return 0
	}
	return int(n)
}

func (d *Decoder) string() string { return string(d.take(d.Uvarint())) }

// Text reads a length and that many bytes of UTF-8.
func (d *Decoder) Text() string {
	s := d.string()
	if !utf8.ValidString(s) {
		d.Fail()
	}
	return s
}

// Value reads the output of AppendValue. depth is the nesting level at which it occurs.
func (d *Decoder) Value(depth int) Value {
	if depth > MaxDepth {
		d.Fail()
		return Value{}
	}
	k := Kind(d.Byte())
	if !k.isKnown() {
		d.FailWith(ErrUnknown)
		return Value{}
	}
	if k >= TinyInt {
		d.Fail()
		return Value{}
	}
	switch k.Physical() {
	case PhysicalNull:
		return Value{}
	case PhysicalBool:
		b := d.Byte()
		if b > 1 {
			d.Fail()
		}
		return BoolOf(b == 1)
	case PhysicalInt16, PhysicalInt32, PhysicalInt64:
		return d.integer(k)
	case PhysicalFloat32:
		return FloatOf(k, canonicalNaN(float64(math.Float32frombits(binary.LittleEndian.Uint32(d.fixed(4))))))
	case PhysicalFloat64:
		return FloatOf(k, canonicalNaN(math.Float64frombits(binary.LittleEndian.Uint64(d.fixed(8)))))
	case PhysicalDecimal:
		return d.decimal()
	case PhysicalUUID:
		return UUIDOf([16]byte(d.fixed(16)))
	case PhysicalBytes:
		return d.bytes(k)
	case PhysicalList:
		return d.list(depth)
	default: // no kind
		d.Fail()
		return Value{}
	}
}

func (d *Decoder) bytes(k Kind) Value {
	s := d.string()
	if d.err == nil && (k.IsJSON() && !jsonscan.Valid(s) || (k == Text || k == Interval) && !utf8.ValidString(s)) {
		d.Fail()
	}
	return StringOf(k, s)
}

func (d *Decoder) integer(k Kind) Value {
	i := d.varint()
	low, high := IntRange(k)
	if i < low || i > high {
		d.Fail()
		return Value{}
	}
	return IntOf(k, i)
}

func (d *Decoder) decimal() Value {
	head := d.Byte()
	scale, b := head&^hasOwnDigits, d.fixed(16)
	u := numeric.Int128{Lo: binary.LittleEndian.Uint64(b), Hi: int64(binary.LittleEndian.Uint64(b[8:]))}
	if scale > numeric.MaxPrecision || !numeric.FitsPrecision(u, numeric.MaxPrecision) {
		d.Fail()
	}
	if head == scale {
		return ScaledOf(u, scale)
	}
	recorded, long := d.Uvarint(), d.string()
	if !ValidOwnDigits(recorded, long, scale) || recorded == 0 && long == "" {
		d.Fail()
	}
	return ScaledOf(u, scale).WithOwnDigits(uint16(recorded), long)
}

func (d *Decoder) list(depth int) Value {
	n := d.Count()
	vs := make([]Value, 0, min(n, 64))
	elem := Null
	for range n {
		v := d.Value(depth + 1)
		if d.err != nil {
			return Value{}
		}
		if v.kind != Null {
			if elem != Null && elem != v.kind {
				d.Fail()
				return Value{}
			}
			elem = v.kind
		}
		vs = append(vs, v)
	}
	return ListOf(vs)
}

// AppendType appends the binary form of t.
func AppendType(dst []byte, t Type) []byte {
	if t.Enum != nil {
		return appendEnum(append(dst, byte(enumTag)), t.Enum)
	}
	dst = append(dst, byte(t.Kind))
	if t.Kind == Decimal {
		return append(dst, t.Precision, t.Scale)
	}
	if t.Kind == List {
		return AppendType(dst, *t.Elem)
	}
	return dst
}

// Type reads the output of AppendType.
func (d *Decoder) Type() Type {
	var t Type
	for depth := 0; ; depth++ {
		k := Kind(d.Byte())
		if k == List && depth < maxTypeDepth {
			continue
		}
		if t = TypeOfKind(k); k == enumTag {
			t = d.enum()
		}
		if k == Decimal {
			t.Precision, t.Scale = d.Byte(), d.Byte()
		}
		if !t.IsKnown() {
			d.FailWith(ErrUnknown)
		}
		if !t.Valid() {
			d.Fail()
			return Type{Kind: Text}
		}
		for ; depth > 0; depth-- {
			t = ListType(t)
		}
		return t
	}
}

// ErrUnknown is the ErrMalformed of an encoding with a version, node or type that this release
// never writes.
var ErrUnknown = fmt.Errorf("%w: unknown version, node or type", ErrMalformed)
