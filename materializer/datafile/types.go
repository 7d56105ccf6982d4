package datafile

import (
	"github.com/parquet-go/parquet-go"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// leafType is the way in which the values of a type are stored in a Parquet leaf.
type leafType uint8

const (
	leafBool leafType = iota
	leafInt32
	leafInt64
	leafFloat
	leafDouble
	leafBytes     // TEXT, JSON, BLOB
	leafUUID      // 16 bytes
	leafDecimal32 // the unscaled value
	leafDecimal64
	leafDecimal128 // big-endian two's complement of decimalBytes(precision) bytes
)

// leafTypeOf returns the leaf type of t. For a list this is that of its innermost elements.
func leafTypeOf(t datum.Type) leafType {
	switch t.Kind.Physical() {
	case datum.PhysicalBool:
		return leafBool
	case datum.PhysicalInt16, datum.PhysicalInt32:
		return leafInt32
	case datum.PhysicalInt64:
		return leafInt64
	case datum.PhysicalFloat32:
		return leafFloat
	case datum.PhysicalFloat64:
		return leafDouble
	case datum.PhysicalBytes:
		return leafBytes
	case datum.PhysicalUUID:
		return leafUUID
	case datum.PhysicalDecimal:
		return decimalLeaf(t.Precision)
	case datum.PhysicalList:
		return leafTypeOf(*t.Elem)
	case datum.PhysicalNull:
	}
	panic("datafile: no leaf for type " + t.String())
}

func decimalLeaf(precision uint8) leafType {
	switch {
	case precision <= 9:
		return leafDecimal32
	case precision <= 18:
		return leafDecimal64
	}
	return leafDecimal128
}

// decimalBytes returns the smallest number of bytes that can hold every number of precision digits
// in two's complement. Iceberg requires this size.
func decimalBytes(precision uint8) int {
	// bits = precision * log2(10) + sign, log2(10) = 3.3219281
	return (int(precision)*33219281/10_000_000 + 1 + 1 + 7) / 8
}

// typeNode returns the Parquet node of a type, with the plain encoding.
func typeNode(t datum.Type) parquet.Node {
	switch t.Kind {
	case datum.Bool:
		return parquet.Leaf(parquet.BooleanType)
	case datum.SmallInt:
		return parquet.Int(16)
	case datum.Integer:
		return parquet.Int(32)
	case datum.BigInt:
		return parquet.Int(64)
	case datum.Real:
		return parquet.Leaf(nanFloat{parquet.FloatType, new(bool)})
	case datum.Double:
		return parquet.Leaf(nanFloat{parquet.DoubleType, new(bool)})
	case datum.Decimal:
		return decimalNode(t)
	case datum.Text, datum.Interval:
		return parquet.String()
	case datum.Blob:
		return parquet.Leaf(parquet.ByteArrayType)
	case datum.JSON, datum.JSONB:
		return parquet.JSON()
	case datum.UUID:
		return parquet.UUID()
	case datum.List:
		return parquet.List(parquet.Optional(typeNode(*t.Elem)))
	case datum.Date:
		return parquet.Date()
	case datum.Time:
		return parquet.TimeAdjusted(parquet.Microsecond, false)
	case datum.Timestamp:
		return parquet.TimestampAdjusted(parquet.Microsecond, false)
	case datum.TimestampTZ:
		return parquet.TimestampAdjusted(parquet.Microsecond, true)
	case datum.Null:
	}
	panic("datafile: no node for type " + t.String())
}

func decimalNode(t datum.Type) parquet.Node {
	leaf := decimalLeaf(t.Precision)
	if leaf == leafDecimal32 {
		return parquet.Decimal(int(t.Scale), int(t.Precision), parquet.Int32Type)
	}
	if leaf == leafDecimal64 {
		return parquet.Decimal(int(t.Scale), int(t.Precision), parquet.Int64Type)
	}
	physical := parquet.FixedLenByteArrayType(decimalBytes(t.Precision))
	return parquet.Leaf(wideDecimal{parquet.Decimal(int(t.Scale), int(t.Precision), physical).Type()})
}
