package duck

import (
	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// duckTypes has DuckDB's type for each kind. DuckDB stores JSON as VARCHAR.
var duckTypes = map[datum.Kind]capi.Type{
	datum.Null:        capi.TypeVarchar,
	datum.Bool:        capi.TypeBoolean,
	datum.SmallInt:    capi.TypeSmallInt,
	datum.Integer:     capi.TypeInteger,
	datum.BigInt:      capi.TypeBigInt,
	datum.Real:        capi.TypeFloat,
	datum.Double:      capi.TypeDouble,
	datum.Decimal:     capi.TypeDecimal,
	datum.Text:        capi.TypeVarchar,
	datum.Blob:        capi.TypeBlob,
	datum.Date:        capi.TypeDate,
	datum.Time:        capi.TypeTime,
	datum.Timestamp:   capi.TypeTimestamp,
	datum.TimestampTZ: capi.TypeTimestampTZ,
	datum.UUID:        capi.TypeUUID,
	datum.JSON:        capi.TypeVarchar,
	datum.Interval:    capi.TypeVarchar, // see heldType
	datum.JSONB:       capi.TypeVarchar,
	datum.List:        capi.TypeList,
}

// logicalType returns DuckDB's type for t, which the caller must destroy. The handle is nil if t is
// not valid.
func logicalType(t datum.Type) capi.LogicalType {
	if t.Kind == datum.Decimal {
		return capi.CreateDecimalType(t.Precision, t.Scale)
	}
	if t.Kind == datum.List {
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
func parameterKind(t capi.Type) datum.Kind {
	if t == capi.TypeVarchar || t == capi.TypeDecimal || t == capi.TypeList {
		return datum.Null
	}
	for k, of := range duckTypes {
		if of == t {
			return k
		}
	}
	return datum.Null
}
