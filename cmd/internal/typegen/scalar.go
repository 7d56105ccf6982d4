package typegen

import "strings"

// scalar holds the types that the clients use for one SQL type.
type scalar struct {
	golang, python, ts string
	tsAlso             string // what a write in TypeScript accepts in addition
}

const (
	tsFloat = `number | "NaN" | "Infinity" | "-Infinity"`
	tsValue = `import("kalam-link").Value`
	pyAny   = "typing.Any"
	goJSON  = "json.RawMessage"
)

// scalarOf returns the types for a SQL type that is not a list.
func scalarOf(sql string) scalar {
	if strings.HasPrefix(sql, `"`) { // an enum, which may gain labels
		sql = "TEXT"
	}
	switch name, _, _ := strings.Cut(sql, "("); name {
	case "BOOLEAN":
		return scalar{"bool", "bool", "boolean", ""}
	case "SMALLINT":
		return scalar{"int16", "int", "number", ""}
	case "INTEGER":
		return scalar{"int32", "int", "number", ""}
	case "BIGINT":
		return scalar{"int64", "int", "bigint", "number"}
	case "HUGEINT":
		return scalar{"json.Number", "int", "number | bigint", ""}
	case "REAL", "DOUBLE": // Table.Read in Go does not round to float32
		return scalar{"float64", "float", tsFloat, ""}
	case "DECIMAL", "NUMERIC":
		return scalar{"string", "decimal.Decimal", "string", "number | bigint"}
	case "TEXT", "VARCHAR", "INTERVAL":
		return scalar{"string", "str", "string", ""}
	case "BLOB":
		return scalar{"[]byte", "bytes", "string", ""}
	case "DATE":
		return scalar{"time.Time", "datetime.date", "string", "Date"}
	case "TIME":
		return scalar{"string", "datetime.time", "string", ""}
	case "TIMESTAMP", "TIMESTAMPTZ":
		return scalar{"time.Time", "datetime.datetime", "string", "Date"}
	case "UUID":
		return scalar{"string", "uuid.UUID", "string", ""}
	case "JSON", "JSONB":
		return scalar{goJSON, pyAny, tsValue, "object"}
	}
	return scalar{"any", pyAny, tsValue, ""} // a type that only a view can have
}
