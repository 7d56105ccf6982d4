package tabular

import (
	"encoding/json"
	"math/big"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// arrowKinds are the kinds of columns for the types of Arrow that need no further look.
var arrowKinds = map[arrow.Type]datum.Kind{
	arrow.BOOL: datum.Bool, arrow.INT8: datum.SmallInt, arrow.UINT8: datum.SmallInt, arrow.INT16: datum.SmallInt,
	arrow.UINT16: datum.Integer, arrow.INT32: datum.Integer, arrow.UINT32: datum.BigInt, arrow.INT64: datum.BigInt,
	arrow.FLOAT16: datum.Real, arrow.FLOAT32: datum.Real, arrow.FLOAT64: datum.Double,
	arrow.STRING: datum.Text, arrow.LARGE_STRING: datum.Text, arrow.STRING_VIEW: datum.Text, arrow.NULL: datum.Text,
	arrow.BINARY: datum.Blob, arrow.LARGE_BINARY: datum.Blob, arrow.BINARY_VIEW: datum.Blob, arrow.FIXED_SIZE_BINARY: datum.Blob,
	arrow.DATE32: datum.Date, arrow.DATE64: datum.Date, arrow.TIME32: datum.Time, arrow.TIME64: datum.Time,
	arrow.DURATION: datum.Text, arrow.INTERVAL_MONTHS: datum.Text, arrow.INTERVAL_DAY_TIME: datum.Text, arrow.INTERVAL_MONTH_DAY_NANO: datum.Text,
}

func arrowColumnType(t arrow.DataType) datum.Type {
	switch t := t.(type) {
	case *arrow.TimestampType:
		if t.TimeZone != "" {
			return datum.Type{Kind: datum.TimestampTZ}
		}
		return datum.Type{Kind: datum.Timestamp}
	case arrow.DecimalType:
		return decimalType(t.GetPrecision(), t.GetScale())
	case *arrow.Uint64Type:
		return datum.Type{Kind: datum.Decimal, Precision: 20}
	case *arrow.MapType:
		return datum.Type{Kind: datum.JSON}
	case arrow.ListLikeType:
		elem := arrowColumnType(t.Elem())
		return datum.Type{Kind: datum.List, Elem: &elem}
	case *arrow.DictionaryType:
		return arrowColumnType(t.ValueType)
	case *arrow.RunEndEncodedType:
		return arrowColumnType(t.Encoded())
	case arrow.ExtensionType:
		if t.ExtensionName() == "arrow.uuid" {
			return datum.Type{Kind: datum.UUID}
		}
		return arrowColumnType(t.StorageType())
	}
	if k, ok := arrowKinds[t.ID()]; ok {
		return datum.Type{Kind: k}
	}
	return datum.Type{Kind: datum.JSON}
}

// arrowNote returns the Column.Note of a column of type t.
func arrowNote(t arrow.DataType) string {
	switch t := t.(type) {
	case *arrow.TimestampType, *arrow.Time64Type:
		if t.(arrow.TemporalWithUnit).TimeUnit() == arrow.Nanosecond {
			return nanosecondNote
		}
	case *arrow.DictionaryType:
		return arrowNote(t.ValueType)
	case *arrow.MapType:
	case arrow.ListLikeType:
		return arrowNote(t.Elem())
	}
	return ""
}

// ArrowElementKey names the metadata of a list whose elements are of the type UUID or JSON. Extension
// types as elements would change what other programs read.
const ArrowElementKey = "kalam.element"

// ArrowFieldType is the type of a column. Its metadata say more of it than its type if the writer
// knows extensions.
func ArrowFieldType(f arrow.Field) datum.Type {
	extension, _ := f.Metadata.GetValue(ipc.ExtensionTypeKeyName)
	switch extension {
	case "arrow.json":
		return datum.Type{Kind: datum.JSON}
	case "arrow.uuid":
		return datum.Type{Kind: datum.UUID}
	}
	t := arrowColumnType(f.Type)
	if name, ok := f.Metadata.GetValue(ArrowElementKey); ok && t.Kind == datum.List {
		if element, err := datum.ParseType(name); err == nil {
			t.Elem = &element
		}
	}
	return t
}

// AppendArrowField appends the i-th value of a column of type t as JSON. It panics if the value is
// not valid for its type.
func AppendArrowField(dst []byte, t *datum.Type, a arrow.Array, i int) []byte {
	if a.IsNull(i) {
		return append(dst, "null"...)
	}
	if extended, ok := a.(array.ExtensionArray); ok {
		a = extended.Storage()
	}
	switch a := a.(type) {
	case interface{ Value(i int) string }:
		if t.Kind == datum.JSON {
			return appendDocument(dst, []byte(a.Value(i)))
		}
	case *array.FixedSizeBinary:
		if u := a.Value(i); t.Kind == datum.UUID && len(u) == 16 {
			return datum.AppendJSON(dst, datum.UUIDOf([16]byte(u)))
		}
	case *array.List:
		if t.Elem != nil && (t.Elem.Kind == datum.UUID || t.Elem.Kind == datum.JSON) {
			return appendArrowList(dst, a, i, func(dst []byte, a arrow.Array, i int) []byte { return AppendArrowField(dst, t.Elem, a, i) })
		}
	}
	return appendArrow(dst, a, i)
}

// appendArrow writes the i-th value of a.
func appendArrow(dst []byte, a arrow.Array, i int) []byte {
	if a.IsNull(i) {
		return append(dst, "null"...)
	}
	switch a := a.(type) {
	case interface{ Value(i int) string }:
		return appendText(dst, []byte(a.Value(i)))
	case interface{ Value(i int) []byte }:
		return datum.AppendJSON(dst, datum.BlobOf(a.Value(i)))
	case *array.Int64:
		return datum.AppendJSON(dst, datum.IntOf(datum.BigInt, a.Value(i)))
	case *array.Float64:
		return datum.AppendJSON(dst, datum.FloatOf(datum.Double, a.Value(i)))
	case *array.Float32:
		return datum.AppendJSON(dst, datum.FloatOf(datum.Real, float64(a.Value(i))))
	case *array.Decimal32:
		return appendArrowDecimal(dst, big.NewInt(int64(a.Value(i))), a.DataType())
	case *array.Decimal64:
		return appendArrowDecimal(dst, big.NewInt(int64(a.Value(i))), a.DataType())
	case *array.Decimal128:
		return appendArrowDecimal(dst, a.Value(i).BigInt(), a.DataType())
	case *array.Decimal256:
		return appendArrowDecimal(dst, a.Value(i).BigInt(), a.DataType())
	case *array.Float16:
		return appendFloat16(dst, a.Value(i).Uint16())
	case *array.RunEndEncoded:
		return appendArrow(dst, a.Values(), a.GetPhysicalIndex(i))
	case array.ExtensionArray:
		return appendArrow(dst, a.Storage(), i)
	case *array.Dictionary:
		return appendArrow(dst, a.Dictionary(), a.GetValueIndex(i))
	case *array.Map:
		return appendArrowMap(dst, a, i)
	case array.ListLike:
		return appendArrowList(dst, a, i, appendArrow)
	case *array.Struct:
		return appendArrowStruct(dst, a, i)
	}
	if more := appendArrowTime(dst, a, i); more != nil {
		return more
	}
	value, err := json.Marshal(a.GetOneForMarshal(i))
	if err != nil {
		panic(err) // the caller says where
	}
	return append(dst, value...)
}

// appendArrowTime writes the i-th value of an array of dates, times or intervals. It returns nil for
// any other array.
func appendArrowTime(dst []byte, a arrow.Array, i int) []byte {
	var unit time.Duration
	if t, ok := a.DataType().(arrow.TemporalWithUnit); ok {
		unit = t.TimeUnit().Multiplier()
	}
	switch a := a.(type) {
	case *array.Date32:
		return datum.AppendJSON(dst, datum.IntOf(datum.Date, int64(a.Value(i))))
	case *array.Timestamp:
		return appendTime(dst, arrowColumnType(a.DataType()).Kind, int64(a.Value(i)), unit)
	case *array.Time32:
		return appendTime(dst, datum.Time, int64(a.Value(i)), unit)
	case *array.Time64:
		return appendTime(dst, datum.Time, int64(a.Value(i)), unit)
	case *array.Duration:
		return appendInterval(dst, 0, 0, int64(a.Value(i)), unit)
	case *array.MonthInterval:
		return appendInterval(dst, int64(a.Value(i)), 0, 0, time.Second)
	case *array.DayTimeInterval:
		return appendInterval(dst, 0, int64(a.Value(i).Days), int64(a.Value(i).Milliseconds), time.Millisecond)
	case *array.MonthDayNanoInterval:
		v := a.Value(i)
		return appendInterval(dst, int64(v.Months), int64(v.Days), v.Nanoseconds, time.Nanosecond)
	}
	return nil
}

// isWideDecimal reports whether t is a decimal with more digits than a DECIMAL keeps.
func isWideDecimal(t arrow.DataType) bool {
	if encoded, ok := t.(*arrow.DictionaryType); ok {
		t = encoded.ValueType
	}
	d, ok := t.(arrow.DecimalType)
	return ok && decimalType(d.GetPrecision(), d.GetScale()).Kind == datum.Text
}

func appendArrowDecimal(dst []byte, n *big.Int, t arrow.DataType) []byte {
	return appendDecimal(dst, n, int(t.(arrow.DecimalType).GetScale()))
}

func appendArrowList(dst []byte, a array.ListLike, i int, element func([]byte, arrow.Array, int) []byte) []byte {
	dst = append(dst, '[')
	start, end := a.ValueOffsets(i)
	for at := start; at < end; at++ {
		if at > start {
			dst = append(dst, ',')
		}
		dst = element(dst, a.ListValues(), int(at))
	}
	return append(dst, ']')
}

func appendArrowStruct(dst []byte, a *array.Struct, i int) []byte {
	dst = append(dst, '{')
	for field, f := range a.DataType().(*arrow.StructType).Fields() {
		if field > 0 {
			dst = append(dst, ',')
		}
		dst = append(jsontext.AppendString(dst, []byte(f.Name)), ':')
		dst = appendArrow(dst, a.Field(field), i)
	}
	return append(dst, '}')
}

// appendArrowMap writes an object. Keys that are no texts become such.
func appendArrowMap(dst []byte, a *array.Map, i int) []byte {
	dst = append(dst, '{')
	start, end := a.ValueOffsets(i)
	for at := start; at < end; at++ {
		if at > start {
			dst = append(dst, ',')
		}
		key := appendArrow(nil, a.Keys(), int(at))
		if key[0] != '"' {
			key = jsontext.AppendString(nil, key)
		}
		dst = appendArrow(append(append(dst, key...), ':'), a.Items(), int(at))
	}
	return append(dst, '}')
}
