package lake

import (
	"encoding/binary"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// object is a JSON object or an Avro record.
type object = map[string]any

// isPublished is false for the generated key of a materialized view or of a table without a key.
func isPublished(c *row.Column) bool { return !c.Hidden || c.Name == catalog.UserColumn }

// schemaOf returns a version of t's schema. Only key columns are required, because the row of a
// delete has no other values.
func schemaOf(t *catalog.Table, version uint32) object {
	s, fields := t.SchemaAt(version), []object{}
	for i, c := range s.Columns {
		if !isPublished(&c) {
			continue
		}
		f := object{"id": c.ID, "name": c.Name, "type": typeOf(c.Type, c.ID, 0), "required": c.NotNull && slices.Contains(s.Key, i)}
		fields = append(fields, f)
	}
	return object{"type": "struct", "schema-id": version, "fields": fields}
}

// typeOf returns the Iceberg type for the values of a column inside depth lists.
func typeOf(t datum.Type, column uint32, depth int) any {
	switch t.Kind {
	case datum.Bool:
		return "boolean"
	case datum.SmallInt, datum.Integer:
		return "int"
	case datum.BigInt:
		return "long"
	case datum.Real:
		return "float"
	case datum.Double:
		return "double"
	case datum.Decimal:
		return fmt.Sprintf("decimal(%d, %d)", t.Precision, t.Scale)
	case datum.Text, datum.Interval, datum.JSON, datum.JSONB:
		return "string"
	case datum.Blob:
		return "binary"
	case datum.UUID:
		return "uuid"
	case datum.Date:
		return "date"
	case datum.Time:
		return "time"
	case datum.Timestamp:
		return "timestamp"
	case datum.TimestampTZ:
		return "timestamptz"
	case datum.List:
		return object{
			"type": "list", "element-id": datafile.ElementID(column, depth), "element": typeOf(*t.Elem, column, depth+1), "element-required": false,
		}
	case datum.Null:
	}
	panic("lake: no Iceberg type for " + t.String())
}

// isReadable reports whether readers may use the files of s with the newest schema of t.
func isReadable(t *catalog.Table, s *manifest.Snapshot) bool {
	versions := map[uint32]bool{s.Schema: true}
	for i := range s.Files {
		versions[s.Files[i].Schema] = true
	}
	for version := range versions {
		if old := t.SchemaAt(version); old == nil || !evolves(t, old) {
			return false
		}
	}
	return true
}

// evolves reports whether Iceberg readers convert rows of an old schema as Kalam does. It is false if
// a column has been dropped, because the files would reveal its values.
func evolves(t *catalog.Table, old *row.Schema) bool {
	kept := 0
	for _, c := range t.Schema().Columns {
		i := old.ColumnByID(c.ID)
		if i < 0 {
			if !row.AddedDefault(t.Versions, c).IsNull() { // ClickHouse ignores Iceberg's initial-default
				return false
			}
			continue
		}
		from, to := old.Columns[i].Type.Plain(), c.Type.Plain()
		if widerInteger := from.Kind.Digits() > 0 && to.Kind.Digits() > 0; !widerInteger && !from.Equal(to) {
			return false
		}
		kept++
	}
	return kept == len(old.Columns)
}

// The years 1 to 9999 in days since 1970. Readers fail on bounds that their date types cannot hold.
const (
	firstDay  = -719162
	lastDay   = 2932896
	dayMicros = 86_400_000_000
)

// boundOf returns v in the binary form of a bound of a column of the given kind, or nil.
func boundOf(v datum.Value, k datum.Kind) []byte {
	isTimestamp := k == datum.Timestamp || k == datum.TimestampTZ
	switch {
	case v.IsNull():
	case k == datum.Text:
		return []byte(v.Str())
	case k == datum.SmallInt, k == datum.Integer, k == datum.Date && v.Int() >= firstDay && v.Int() <= lastDay:
		return binary.LittleEndian.AppendUint32(nil, uint32(v.Int()))
	case k == datum.BigInt, isTimestamp && v.Int() >= firstDay*dayMicros && v.Int() <= lastDay*dayMicros:
		return binary.LittleEndian.AppendUint64(nil, uint64(v.Int()))
	}
	return nil
}
