package tabular

import (
	"encoding/binary"
	"math/big"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// leaf is how the values of a Parquet type are read.
type leaf struct {
	typ    datum.Type // of the column that holds them
	append func(dst []byte, v parquet.Value) []byte
}

// hasNanoseconds reports whether values of t can have digits below a microsecond.
func hasNanoseconds(t parquet.Type) bool {
	switch l := logicalType(t).(type) {
	case *format.TimeType:
		return l.Unit.Value.Duration() < time.Microsecond
	case *format.TimestampType:
		return l.Unit.Value.Duration() < time.Microsecond
	}
	return t.Kind() == parquet.Int96
}

// julianEpoch is the Julian day of 1970-01-01, from which old timestamps of 96 bits count.
const julianEpoch = 2440588

func leafOf(t parquet.Type) leaf {
	switch l := logicalType(t).(type) {
	case *format.StringType, *format.EnumType:
		return leaf{datum.Type{Kind: datum.Text}, func(dst []byte, v parquet.Value) []byte { return appendText(dst, v.ByteArray()) }}
	case *format.JsonType:
		return leaf{datum.Type{Kind: datum.JSON}, func(dst []byte, v parquet.Value) []byte { return appendDocument(dst, v.ByteArray()) }}
	case *format.UUIDType:
		return leaf{datum.Type{Kind: datum.UUID}, appendUUID}
	case *format.DateType:
		return leaf{datum.Type{Kind: datum.Date}, func(dst []byte, v parquet.Value) []byte {
			return datum.AppendJSON(dst, datum.IntOf(datum.Date, int64(v.Int32())))
		}}
	case *format.TimeType:
		return timeLeaf(datum.Time, l.Unit)
	case *format.TimestampType:
		if l.IsAdjustedToUTC {
			return timeLeaf(datum.TimestampTZ, l.Unit)
		}
		return timeLeaf(datum.Timestamp, l.Unit)
	case *format.DecimalType:
		return decimalLeaf(l)
	case *format.IntType:
		return integerLeaf(l)
	case *format.Float16Type:
		return leaf{datum.Type{Kind: datum.Real}, func(dst []byte, v parquet.Value) []byte {
			return appendFloat16(dst, binary.LittleEndian.Uint16(v.ByteArray()))
		}}
	case *format.NullType:
		return leaf{datum.Type{Kind: datum.Text}, func(dst []byte, _ parquet.Value) []byte { return append(dst, "null"...) }}
	}
	if c := t.ConvertedType(); c != nil && *c == deprecated.Interval {
		return leaf{datum.Type{Kind: datum.Text}, func(dst []byte, v parquet.Value) []byte {
			part := func(i int) int64 { return int64(binary.LittleEndian.Uint32(v.ByteArray()[4*i:])) }
			return appendInterval(dst, part(0), part(1), part(2), time.Millisecond)
		}}
	}
	return plainLeaf(t.Kind())
}

func plainLeaf(k parquet.Kind) leaf {
	switch k {
	case parquet.Boolean:
		return leaf{datum.Type{Kind: datum.Bool}, func(dst []byte, v parquet.Value) []byte { return datum.AppendJSON(dst, datum.BoolOf(v.Boolean())) }}
	case parquet.Int32:
		return integerLeaf(&format.IntType{BitWidth: 32, IsSigned: true})
	case parquet.Int64:
		return integerLeaf(&format.IntType{BitWidth: 64, IsSigned: true})
	case parquet.Int96:
		return leaf{datum.Type{Kind: datum.Timestamp}, appendInt96}
	case parquet.Float:
		return leaf{datum.Type{Kind: datum.Real}, func(dst []byte, v parquet.Value) []byte {
			return datum.AppendJSON(dst, datum.FloatOf(datum.Real, float64(v.Float())))
		}}
	case parquet.Double:
		return leaf{datum.Type{Kind: datum.Double}, func(dst []byte, v parquet.Value) []byte {
			return datum.AppendJSON(dst, datum.FloatOf(datum.Double, v.Double()))
		}}
	case parquet.ByteArray, parquet.FixedLenByteArray:
	}
	return leaf{datum.Type{Kind: datum.Blob}, func(dst []byte, v parquet.Value) []byte { return datum.AppendJSON(dst, datum.BlobOf(v.ByteArray())) }}
}

func appendUUID(dst []byte, v parquet.Value) []byte {
	return datum.AppendJSON(dst, datum.UUIDOf([16]byte(v.ByteArray())))
}

func integerLeaf(t *format.IntType) leaf {
	kind := datum.BigInt
	switch {
	case !t.IsSigned && t.BitWidth == 64:
		return leaf{datum.Type{Kind: datum.Decimal, Precision: 20}, func(dst []byte, v parquet.Value) []byte {
			return new(big.Int).SetUint64(v.Uint64()).Append(dst, 10)
		}}
	case !t.IsSigned && t.BitWidth == 32:
		return leaf{datum.Type{Kind: kind}, func(dst []byte, v parquet.Value) []byte {
			return datum.AppendJSON(dst, datum.IntOf(kind, int64(v.Uint32())))
		}}
	case t.BitWidth < 16 || t.BitWidth == 16 && t.IsSigned:
		kind = datum.SmallInt
	case t.BitWidth <= 32:
		kind = datum.Integer
	}
	return leaf{datum.Type{Kind: kind}, func(dst []byte, v parquet.Value) []byte {
		return datum.AppendJSON(dst, datum.IntOf(kind, integerOf(v)))
	}}
}

// integerOf returns a value of 32 or 64 bits.
func integerOf(v parquet.Value) int64 {
	if v.Kind() == parquet.Int32 {
		return int64(v.Int32())
	}
	return v.Int64()
}

func timeLeaf(k datum.Kind, unit format.TimeUnit) leaf {
	length := unit.Value.Duration()
	return leaf{datum.Type{Kind: k}, func(dst []byte, v parquet.Value) []byte { return appendTime(dst, k, integerOf(v), length) }}
}

// appendInt96 appends a timestamp as Impala and Spark write it: the nanoseconds of a day, and its
// Julian number. Spark's arithmetic wraps around for very late times, and so does its inverse here.
func appendInt96(dst []byte, value parquet.Value) []byte {
	v := value.Int96()
	nanos := int64(v[1])<<32 | int64(v[0])
	below := (nanos%1000 + 1000) % 1000
	micros := (int64(int32(v[2]))-julianEpoch)*(24*time.Hour).Microseconds() + (nanos-below)/1000
	return appendMicros(dst, datum.Timestamp, micros, below)
}

func decimalLeaf(t *format.DecimalType) leaf {
	return leaf{decimalType(t.Precision, t.Scale), func(dst []byte, v parquet.Value) []byte { return appendDecimal(dst, unscaled(v), int(t.Scale)) }}
}

// unscaled returns the digits of a decimal as a whole number.
func unscaled(v parquet.Value) *big.Int {
	if k := v.Kind(); k == parquet.Int32 || k == parquet.Int64 {
		return big.NewInt(integerOf(v))
	}
	raw := v.ByteArray()
	n := new(big.Int).SetBytes(raw)
	if len(raw) > 0 && raw[0]&0x80 != 0 { // two's complement
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(len(raw))*8))
	}
	return n
}
