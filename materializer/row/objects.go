package row

import (
	"encoding/binary"
	"math"
	"unsafe"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// Objects writes the rows of a table as JSON objects that contain its visible columns. Values are
// formatted as by expr.AppendJSON. It is safe for concurrent use.
type Objects struct {
	table   Table
	decoder Decoder
	members []objectMember
}

// objectMember is a visible column of the newest schema.
type objectMember struct {
	slot

	column int
	name   []byte // `"name":`, preceded by a comma unless it is the first member
}

// NewObjects returns the Objects of table t, whose newest schema version is schema.
func NewObjects(t Table, schema *Schema, d Decoder) *Objects {
	o := &Objects{table: t, decoder: d}
	for i, sl := range layoutOf(schema).slots {
		if schema.Columns[i].Hidden {
			continue
		}
		var name []byte
		if len(o.members) > 0 {
			name = []byte{','}
		}
		name = append(jsonscan.AppendString(name, schema.Columns[i].Name), ':')
		o.members = append(o.members, objectMember{slot: sl, column: i, name: name})
	}
	return o
}

// Append appends the JSON object for an encoded row of any schema version of the table. It returns
// ErrDamaged if raw is not such a row. The most common types are written without constructing an
// expr.Value, which would take longer than writing them.
func (o *Objects) Append(dst, raw []byte) ([]byte, error) {
	row, err := o.decoder.Decode(o.table, raw)
	if err != nil {
		return dst, err
	}
	dst = append(dst, '{')
	l := row.view.from
	for i := range o.members {
		m := &o.members[i]
		dst = append(dst, m.name...)
		switch {
		case !row.view.isNewest:
			dst = datum.AppendJSON(dst, row.Column(m.column))
		case l.isNull(raw, m.column):
			dst = append(dst, "null"...)
		case m.kind == datum.BigInt:
			dst = numeric.AppendInt(dst, int64(binary.LittleEndian.Uint64(raw[m.at:])))
		case m.kind == datum.Integer:
			dst = numeric.AppendInt(dst, int64(int32(binary.LittleEndian.Uint32(raw[m.at:]))))
		case m.kind == datum.Double:
			dst = datum.AppendJSON(dst, datum.FloatOf(datum.Double, math.Float64frombits(binary.LittleEndian.Uint64(raw[m.at:]))))
		case m.kind == datum.Text:
			text := l.bytes(raw, m.at)
			dst = jsonscan.AppendString(dst, unsafe.String(unsafe.SliceData(text), len(text)))
		default:
			dst = datum.AppendJSON(dst, l.value(raw, m.column))
		}
	}
	return append(dst, '}'), nil
}
