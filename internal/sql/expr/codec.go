package expr

import (
	"encoding/binary"
	"errors"
	"math"
	"unicode/utf8"
)

// ErrMalformed reports bytes that do not encode a value or node: they are damaged, or of a newer
// format.
var ErrMalformed = errors.New("expr: malformed encoding")

// nodeVersion is the first byte of an encoded node.
const nodeVersion = 1

// maxDepth bounds the nesting of nodes and lists, for the decoders and for Compile.
const maxDepth = 200

// AppendValue appends v's binary form: one byte of kind, then by its physical type
//
//	PhysicalBool               1 byte, 0 or 1
//	PhysicalInt16, 32, 64      zig-zag varint
//	PhysicalFloat32            4 bytes, little endian IEEE 754
//	PhysicalFloat64            8 bytes, little endian IEEE 754
//	PhysicalDecimal            1 byte scale, 16 bytes little endian two's complement
//	PhysicalUUID               16 bytes
//	PhysicalBytes              uvarint length, bytes
//	PhysicalList               uvarint count, values
//
// Equal values have equal bytes; every NaN is one value.
func AppendValue(dst []byte, v Value) []byte {
	if v.kind >= tinyInt {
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
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(canonicalNaN(v.float()))))
	case PhysicalFloat64:
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(canonicalNaN(v.float())))
	case PhysicalDecimal:
		dst = binary.LittleEndian.AppendUint64(append(dst, v.scale), v.lo)
		return binary.LittleEndian.AppendUint64(dst, v.hi)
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

func canonicalNaN(f float64) float64 {
	if f != f {
		return math.NaN()
	}
	return f
}

// DecodeValue reads a value from the beginning of src and returns the number of bytes it took. The
// error wraps ErrMalformed. No input makes it panic or allocate without bound.
func DecodeValue(src []byte) (Value, int, error) {
	d := decoder{src: src}
	v := d.value(0)
	if d.err != nil {
		return Value{}, 0, d.err
	}
	return v, d.pos, nil
}

// decoder reads from src. After the first error, which it keeps, it returns zero values.
type decoder struct {
	src []byte
	pos int
	err error
}

func (d *decoder) fail() { d.failWith(ErrMalformed) }

func (d *decoder) failWith(err error) {
	if d.err == nil {
		d.err = err
	}
	d.pos = len(d.src)
}

func (d *decoder) byte() byte {
	if d.pos >= len(d.src) {
		d.fail()
		return 0
	}
	d.pos++
	return d.src[d.pos-1]
}

func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.src)-d.pos) {
		d.fail()
		return nil
	}
	b := d.src[d.pos : d.pos+int(n)]
	d.pos += int(n)
	return b
}

// fixed takes n bytes. It returns zeros if there are fewer.
func (d *decoder) fixed(n int) []byte {
	if b := d.take(uint64(n)); b != nil {
		return b
	}
	return make([]byte, n)
}

func (d *decoder) uvarint() uint64 {
	u, n := binary.Uvarint(d.src[d.pos:])
	if n <= 0 || n > 1 && d.src[d.pos+n-1] == 0 {
		d.fail()
		return 0
	}
	d.pos += n
	return u
}

func (d *decoder) varint() int64 {
	u := d.uvarint()
	return int64(u>>1) ^ -int64(u&1)
}

// count reads the number of items that follow, each of which takes at least one byte.
func (d *decoder) count() int {
	n := d.uvarint()
	if n > uint64(len(d.src)-d.pos) {
		d.fail()
		return 0
	}
	return int(n)
}

func (d *decoder) string() string { return string(d.take(d.uvarint())) }

func (d *decoder) text() string {
	s := d.string()
	if !utf8.ValidString(s) {
		d.fail()
	}
	return s
}

func (d *decoder) value(depth int) Value {
	if depth > maxDepth {
		d.fail()
		return Value{}
	}
	k := Kind(d.byte())
	if !k.isKnown() {
		d.failWith(ErrUnknown)
		return Value{}
	}
	if k >= tinyInt {
		d.fail()
		return Value{}
	}
	switch k.Physical() {
	case PhysicalNull:
		return Value{}
	case PhysicalBool:
		b := d.byte()
		if b > 1 {
			d.fail()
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
		d.fail()
		return Value{}
	}
}

func (d *decoder) bytes(k Kind) Value {
	s := d.string()
	if d.err == nil && (k.IsJSON() && !ValidJSON(s) || (k == Text || k == Interval) && !utf8.ValidString(s)) {
		d.fail()
	}
	return StringOf(k, s)
}

func (d *decoder) integer(k Kind) Value {
	i := d.varint()
	low, high := intRange(k)
	if i < low || i > high {
		d.fail()
		return Value{}
	}
	return IntOf(k, i)
}

func (d *decoder) decimal() Value {
	scale := d.byte()
	b := d.fixed(16)
	u := int128{lo: binary.LittleEndian.Uint64(b), hi: int64(binary.LittleEndian.Uint64(b[8:]))}
	if scale > maxPrecision || !fits(u, maxPrecision) {
		d.fail()
	}
	return decimalOf(u, scale)
}

func (d *decoder) list(depth int) Value {
	n := d.count()
	vs := make([]Value, 0, min(n, 64))
	elem := Null
	for range n {
		v := d.value(depth + 1)
		if d.err != nil {
			return Value{}
		}
		if v.kind != Null {
			if elem != Null && elem != v.kind {
				d.fail()
				return Value{}
			}
			elem = v.kind
		}
		vs = append(vs, v)
	}
	return ListOf(vs)
}

func appendType(dst []byte, t Type) []byte {
	if t.Enum != nil {
		return appendEnum(append(dst, byte(enumTag)), t.Enum)
	}
	dst = append(dst, byte(t.Kind))
	if t.Kind == Decimal {
		return append(dst, t.Precision, t.Scale)
	}
	if t.Kind == List {
		return appendType(dst, *t.Elem)
	}
	return dst
}

func (d *decoder) typ() Type {
	var t Type
	for depth := 0; ; depth++ {
		k := Kind(d.byte())
		if k == List && depth < maxTypeDepth {
			continue
		}
		if t = typeOf(k); k == enumTag {
			t = d.enum()
		}
		if k == Decimal {
			t.Precision, t.Scale = d.byte(), d.byte()
		}
		if !t.IsKnown() {
			d.failWith(ErrUnknown)
		}
		if !t.Valid() {
			d.fail()
			return Type{Kind: Text}
		}
		for ; depth > 0; depth-- {
			t = listType(t)
		}
		return t
	}
}
