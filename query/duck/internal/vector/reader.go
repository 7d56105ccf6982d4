package vector

import (
	"encoding/binary"
	"math/bits"
	"strings"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Reader converts the elements of one column's vectors to values. Its methods follow the memory
// layout that DuckDB's C API documents for each logical type.
type Reader struct {
	Name     string // SQL name of the type
	data     unsafe.Pointer
	validity unsafe.Pointer
	Decode   func(row int) datum.Value // returns an element that is not NULL
	attach   func(v capi.Vector)
	room     *Room
	texts    strings.Builder // see copyText

	EnumName   string                           // of the values or elements: a qualified name, or ENUM; empty for other types
	appendJSON func([]byte, datum.Value) []byte // writes the fields of structs
}

// Room is how many bytes the texts and lists of a row may still take as values, which are much
// larger than DuckDB's elements. Once it is negative, readers return empty ones.
type Room int64

// take reports whether there is room for n more bytes.
func (r *Room) take(n int) bool {
	*r -= Room(n)
	return *r >= 0
}

// bytes returns element row of a vector of strings or blobs, or nil if there is no room for it.
func (r *Reader) bytes(row int) []byte {
	if b := BytesAt(r.data, row); r.room.take(len(b)) {
		return b
	}
	return nil
}

// Raw returns element row of a vector of strings or blobs, as [BytesAt] does.
func (r *Reader) Raw(row int) []byte { return BytesAt(r.data, row) }

// copyText returns b as a string. Short ones share an allocation, which grows with the result.
func (r *Reader) copyText(b []byte) string {
	const shared = 1024
	if len(b) > shared/8 {
		return string(b)
	}
	if size := r.texts.Cap(); len(b) > size-r.texts.Len() {
		r.texts.Reset()
		r.texts.Grow(min(2*size+len(b), shared))
	}
	r.texts.Write(b)
	return r.texts.String()[r.texts.Len()-len(b):]
}

// Load points the reader at a vector.
func (r *Reader) Load(v capi.Vector) {
	r.data = capi.VectorGetData(v)
	r.validity = capi.VectorGetValidity(v)
	if r.attach != nil {
		r.attach(v)
	}
}

// Valid reports whether element row is not NULL.
func (r *Reader) Valid(row int) bool {
	if r.validity == nil {
		return true
	}
	word := *At[uint64](r.validity, row/64)
	return word&(1<<(row%64)) != 0
}

// Value returns element row.
func (r *Reader) Value(row int) datum.Value {
	if !r.Valid(row) {
		return datum.Value{}
	}
	return r.Decode(row)
}

// At returns element i of an array of T.
func At[T any](p unsafe.Pointer, i int) *T {
	var zero T
	return (*T)(unsafe.Add(p, uintptr(i)*unsafe.Sizeof(zero)))
}

// NewReader returns a reader for columns of type t.
func NewReader(t capi.LogicalType, room *Room) *Reader {
	return (&Reader{room: room, appendJSON: datum.AppendJSON}).of(t)
}

// of sets up the reader for type t.
func (r *Reader) of(t capi.LogicalType) *Reader {
	switch id := capi.GetTypeId(t); id {
	case capi.TypeDecimal:
		r.decimal(t)
	case capi.TypeEnum:
		r.enum(t)
	case capi.TypeList:
		r.list(t)
	case capi.TypeArray:
		r.array(t)
	case capi.TypeStruct:
		r.structure(t)
	case capi.TypeMap:
		r.mapping(t)
	case capi.TypeUnion:
		r.union(t)
	case capi.TypeBlob:
		r.blob("BLOB", datum.BlobOf)
	case capi.TypeBit:
		if capi.LogicalTypeGetAlias(t) == "JSONB" {
			r.blob("JSONB", func(bits []byte) datum.Value { return datum.UnpackJSONB(PackedIn(bits)) })
		} else {
			r.rare(id)
		}
	case capi.TypeVarchar:
		r.text(capi.LogicalTypeGetAlias(t) == "JSON")
	default:
		r.scalar(id)
	}
	return r
}

// scalar sets up the reader for types without parameters.
func (r *Reader) scalar(id capi.Type) {
	switch id {
	case capi.TypeBoolean:
		r.Name = "BOOLEAN"
		r.Decode = func(row int) datum.Value { return datum.BoolOf(*At[uint8](r.data, row) != 0) }
	case capi.TypeTinyInt:
		integers[int8](r, "TINYINT", datum.SmallInt)
	case capi.TypeSmallInt:
		integers[int16](r, "SMALLINT", datum.SmallInt)
	case capi.TypeInteger:
		integers[int32](r, "INTEGER", datum.Integer)
	case capi.TypeBigInt:
		integers[int64](r, "BIGINT", datum.BigInt)
	case capi.TypeUTinyInt:
		integers[uint8](r, "UTINYINT", datum.SmallInt)
	case capi.TypeUSmallInt:
		integers[uint16](r, "USMALLINT", datum.Integer)
	case capi.TypeUInteger:
		integers[uint32](r, "UINTEGER", datum.BigInt)
	case capi.TypeDate:
		integers[int32](r, "DATE", datum.Date)
	case capi.TypeTime:
		integers[int64](r, "TIME", datum.Time)
	case capi.TypeTimestamp:
		integers[int64](r, "TIMESTAMP", datum.Timestamp)
	case capi.TypeTimestampTZ:
		integers[int64](r, "TIMESTAMPTZ", datum.TimestampTZ)
	default:
		r.wide(id)
	}
}

type integer interface {
	int8 | int16 | int32 | int64 | uint8 | uint16 | uint32
}

func integers[T integer](r *Reader, name string, k datum.Kind) {
	r.Name = name
	r.Decode = func(row int) datum.Value { return datum.IntOf(k, int64(*At[T](r.data, row))) }
}

// wide sets up the reader for floats, 64-bit and 128-bit numbers and other types of fixed size.
func (r *Reader) wide(id capi.Type) {
	switch id {
	case capi.TypeFloat:
		r.Name = "REAL"
		r.Decode = func(row int) datum.Value { return datum.FloatOf(datum.Real, float64(*At[float32](r.data, row))) }
	case capi.TypeDouble:
		r.Name = "DOUBLE"
		r.Decode = func(row int) datum.Value { return datum.FloatOf(datum.Double, *At[float64](r.data, row)) }
	case capi.TypeUBigInt:
		r.Name = "UBIGINT"
		r.Decode = func(row int) datum.Value { return hugeValue(0, *At[uint64](r.data, row)) }
	case capi.TypeHugeInt:
		r.Name = "HUGEINT"
		r.Decode = func(row int) datum.Value {
			w := At[[2]uint64](r.data, row)
			return hugeValue(int64(w[1]), w[0])
		}
	case capi.TypeUHugeInt:
		r.Name = "UHUGEINT"
		r.Decode = func(row int) datum.Value { return unsignedHuge(At[[2]uint64](r.data, row)) }
	case capi.TypeUUID:
		r.Name = "UUID"
		r.Decode = func(row int) datum.Value { return uuidValue(At[[2]uint64](r.data, row)) }
	case capi.TypeTimestampS, capi.TypeTimestampMS, capi.TypeTimestampNS:
		r.timestamp(id)
	default:
		r.rare(id)
	}
}

// hugeValue returns a 128-bit integer as a BIGINT if it fits, else as a DECIMAL(38,0), else as
// text.
func hugeValue(hi int64, lo uint64) datum.Value {
	if hi == int64(lo)>>63 {
		return datum.IntOf(datum.BigInt, int64(lo))
	}
	mhi, mlo := uint64(hi), lo
	if hi < 0 {
		var borrow uint64
		mlo, borrow = bits.Sub64(0, lo, 0)
		mhi, _ = bits.Sub64(0, uint64(hi), borrow)
	}
	const limitHi, limitLo = 5421010862427522170, 687399551400673280 // 10^38
	if mhi < limitHi || mhi == limitHi && mlo < limitLo {
		return datum.DecimalOf(uint64(hi), lo, 0)
	}
	return datum.TextOf(bigText(hi < 0, mhi, mlo))
}

func unsignedHuge(w *[2]uint64) datum.Value {
	if w[1]>>63 == 0 {
		return hugeValue(int64(w[1]), w[0])
	}
	return datum.TextOf(bigText(false, w[1], w[0]))
}

// uuidValue reads a UUID, which DuckDB stores as a HUGEINT with the highest bit flipped so that it
// sorts.
func uuidValue(w *[2]uint64) datum.Value {
	var u [16]byte
	binary.BigEndian.PutUint64(u[:8], w[1]^(1<<63))
	binary.BigEndian.PutUint64(u[8:], w[0])
	return datum.UUIDOf(u)
}

// decimal sets up the reader for DECIMAL, which is stored in the smallest integer type that holds
// its digits.
func (r *Reader) decimal(t capi.LogicalType) {
	width, scale := capi.DecimalWidth(t), capi.DecimalScale(t)
	r.Name = datum.Type{Kind: datum.Decimal, Precision: width, Scale: scale}.String()
	load := func(row int) int64 { return *At[int64](r.data, row) }
	switch {
	case width <= 4:
		load = func(row int) int64 { return int64(*At[int16](r.data, row)) }
	case width <= 9:
		load = func(row int) int64 { return int64(*At[int32](r.data, row)) }
	case width > 18:
		r.Decode = func(row int) datum.Value {
			w := At[[2]uint64](r.data, row)
			return datum.DecimalOf(w[1], w[0], scale)
		}
		return
	}
	r.Decode = func(row int) datum.Value {
		i := load(row)
		return datum.DecimalOf(uint64(i>>63), uint64(i), scale)
	}
}

// text sets up the reader for VARCHAR, which also stores JSON.
func (r *Reader) text(isJSON bool) {
	if isJSON {
		r.Name = "JSON"
		r.Decode = func(row int) datum.Value { return datum.JSONOf(string(r.bytes(row))) }
		return
	}
	r.Name = "TEXT"
	r.Decode = func(row int) datum.Value { return datum.TextOf(r.copyText(r.bytes(row))) }
}

// blob sets up the reader for a type whose values are made from bytes.
func (r *Reader) blob(name string, valueOf func([]byte) datum.Value) {
	r.Name = name
	r.Decode = func(row int) datum.Value { return valueOf(r.bytes(row)) }
}

// BytesAt returns the bytes of element row of a vector of strings or blobs. They are valid as long
// as the vector's chunk. An element has a length of 4 bytes, followed either by up to 12 bytes of
// content, or by a prefix of 4 bytes and a pointer to the content.
func BytesAt(data unsafe.Pointer, row int) []byte {
	const size, inline = 16, 12
	p := unsafe.Add(data, uintptr(row)*size)
	n := int(*(*uint32)(p))
	if n <= inline {
		return unsafe.Slice((*byte)(unsafe.Add(p, 4)), n)
	}
	return unsafe.Slice(*(**byte)(unsafe.Add(p, 8)), n)
}
