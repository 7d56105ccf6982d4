package link

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"kalamlog.dev/kalam/api/wire"
)

// Arrow extension types, which tell UUID and JSON columns from other bytes and text.
const (
	extensionKey  = "ARROW:extension:name"
	extensionUUID = "arrow.uuid"
	extensionJSON = "arrow.json"
)

// errOnlyInQueries reports a type that no table has, such as STRUCT. Its values become text, unless it
// is in widened.
var errOnlyInQueries = errors.New("not a column type")

var widened = map[string]string{
	"TINYINT": "SMALLINT", "UTINYINT": "SMALLINT", "USMALLINT": "INTEGER", "UINTEGER": "BIGINT", "UBIGINT": "HUGEINT", "UHUGEINT": "HUGEINT",
}

// schemaOf returns the Arrow schema of columns. It is the schema of a query's result with the same
// columns.
func schemaOf(columns []wire.Column) (*arrow.Schema, error) {
	fields := make([]arrow.Field, len(columns))
	for i, c := range columns {
		t, err := arrowType(c.Type)
		if errors.Is(err, errOnlyInQueries) {
			t, err = arrowType(cmp.Or(widened[c.Type], "TEXT"))
		}
		if err != nil {
			return nil, fmt.Errorf("link: column %q: %w", c.Name, err)
		}
		fields[i] = arrow.Field{Name: c.Name, Type: t, Nullable: true}
		switch c.Type {
		case "UUID":
			fields[i].Metadata = arrow.MetadataFrom(map[string]string{extensionKey: extensionUUID, "ARROW:extension:metadata": ""})
		case "JSON":
			fields[i].Metadata = arrow.MetadataFrom(map[string]string{extensionKey: extensionJSON, "ARROW:extension:metadata": ""})
		}
	}
	return arrow.NewSchema(fields, nil), nil
}

// arrowType returns the Arrow type for the name of an SQL type.
func arrowType(sqlType string) (arrow.DataType, error) {
	if elem, ok := strings.CutSuffix(sqlType, "[]"); ok {
		t, err := arrowType(elem)
		if err != nil {
			return nil, err
		}
		return arrow.ListOf(t), nil
	}
	if digits, ok := strings.CutPrefix(sqlType, "DECIMAL("); ok && strings.HasSuffix(digits, ")") {
		return decimalType(strings.TrimSuffix(digits, ")"))
	}
	switch sqlType {
	case "BOOLEAN":
		return arrow.FixedWidthTypes.Boolean, nil
	case "SMALLINT":
		return arrow.PrimitiveTypes.Int16, nil
	case "INTEGER":
		return arrow.PrimitiveTypes.Int32, nil
	case "BIGINT":
		return arrow.PrimitiveTypes.Int64, nil
	case "HUGEINT":
		return &arrow.Decimal128Type{Precision: 38}, nil
	case "REAL":
		return arrow.PrimitiveTypes.Float32, nil
	case "DOUBLE":
		return arrow.PrimitiveTypes.Float64, nil
	case "TEXT", "JSON", "INTERVAL", "NULL":
		return arrow.BinaryTypes.String, nil
	case "BLOB":
		return arrow.BinaryTypes.Binary, nil
	case "DATE":
		return arrow.FixedWidthTypes.Date32, nil
	case "TIME":
		return arrow.FixedWidthTypes.Time64us, nil
	case "TIMESTAMP":
		return &arrow.TimestampType{Unit: arrow.Microsecond}, nil
	case "TIMESTAMPTZ":
		return arrow.FixedWidthTypes.Timestamp_us, nil
	case "UUID":
		return &arrow.FixedSizeBinaryType{ByteWidth: 16}, nil
	}
	return nil, errOnlyInQueries
}

func decimalType(digits string) (arrow.DataType, error) {
	precision, scale, _ := strings.Cut(digits, ",")
	p, err1 := strconv.ParseInt(precision, 10, 32)
	s, err2 := strconv.ParseInt(scale, 10, 32)
	if err1 != nil || err2 != nil {
		return nil, fmt.Errorf("DECIMAL(%s) is not a type", digits)
	}
	return &arrow.Decimal128Type{Precision: int32(p), Scale: int32(s)}, nil
}
