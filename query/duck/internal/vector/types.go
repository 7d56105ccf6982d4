package vector

import (
	"regexp"
	"strings"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Types has DuckDB's type for each kind. DuckDB stores JSON as VARCHAR.
var Types = map[datum.Kind]capi.Type{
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
	datum.Interval:    capi.TypeVarchar, // held as text, which views cast
	datum.JSONB:       capi.TypeVarchar,
	datum.List:        capi.TypeList,
}

// LogicalType returns DuckDB's type for t, which the caller must destroy. The handle is nil if t is
// not valid.
func LogicalType(t datum.Type) capi.LogicalType {
	if t.Kind == datum.Decimal {
		return capi.CreateDecimalType(t.Precision, t.Scale)
	}
	if t.Kind == datum.List {
		elem := LogicalType(*t.Elem)
		if elem.Ptr == nil {
			return elem
		}
		defer capi.DestroyLogicalType(&elem)
		return capi.CreateListType(elem)
	}
	return capi.CreateLogicalType(Types[t.Kind])
}

// ParameterKind returns the kind of values of a parameter's type, expr.Null if they are taken as
// they are given: texts, and values of types with parameters of their own.
func ParameterKind(t capi.Type) datum.Kind {
	if t == capi.TypeVarchar || t == capi.TypeDecimal || t == capi.TypeList {
		return datum.Null
	}
	for k, of := range Types {
		if of == t {
			return k
		}
	}
	return datum.Null
}

var enumVersion = regexp.MustCompile(`#[0-9a-f]{24}`)

// WithEnumNames replaces DuckDB's names of enums in a text by their own.
func WithEnumNames(text string) string {
	if !strings.Contains(text, "#") {
		return text
	}
	return enumVersion.ReplaceAllString(text, "")
}
