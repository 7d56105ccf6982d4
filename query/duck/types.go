package duck

import (
	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// duckTypes has DuckDB's type for each kind. DuckDB stores JSON as VARCHAR.
var duckTypes = map[expr.Kind]capi.Type{
	expr.Null:        capi.TypeVarchar,
	expr.Bool:        capi.TypeBoolean,
	expr.SmallInt:    capi.TypeSmallInt,
	expr.Integer:     capi.TypeInteger,
	expr.BigInt:      capi.TypeBigInt,
	expr.Real:        capi.TypeFloat,
	expr.Double:      capi.TypeDouble,
	expr.Decimal:     capi.TypeDecimal,
	expr.Text:        capi.TypeVarchar,
	expr.Blob:        capi.TypeBlob,
	expr.Date:        capi.TypeDate,
	expr.Time:        capi.TypeTime,
	expr.Timestamp:   capi.TypeTimestamp,
	expr.TimestampTZ: capi.TypeTimestampTZ,
	expr.UUID:        capi.TypeUUID,
	expr.JSON:        capi.TypeVarchar,
	expr.Interval:    capi.TypeVarchar, // see heldType
	expr.JSONB:       capi.TypeVarchar,
	expr.List:        capi.TypeList,
}

// logicalType returns DuckDB's type for t, which the caller must destroy. The handle is nil if t is
// not valid.
func logicalType(t expr.Type) capi.LogicalType {
	if t.Kind == expr.Decimal {
		return capi.CreateDecimalType(t.Precision, t.Scale)
	}
	if t.Kind == expr.List {
		elem := logicalType(*t.Elem)
		if elem.Ptr == nil {
			return elem
		}
		defer capi.DestroyLogicalType(&elem)
		return capi.CreateListType(elem)
	}
	return capi.CreateLogicalType(duckTypes[t.Kind])
}

// parameterKind returns the kind of values of a parameter's type, expr.Null if they are taken as
// they are given: texts, and values of types with parameters of their own.
func parameterKind(t capi.Type) expr.Kind {
	if t == capi.TypeVarchar || t == capi.TypeDecimal || t == capi.TypeList {
		return expr.Null
	}
	for k, of := range duckTypes {
		if of == t {
			return k
		}
	}
	return expr.Null
}
