package tableschema

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"math"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// avroRecord and avroField keep the order in which Avro's own tools write the members.
type avroRecord struct {
	Type      string      `json:"type"`
	Name      string      `json:"name"`
	Namespace string      `json:"namespace,omitempty"`
	Fields    []avroField `json:"fields"`
}

type avroField struct {
	Name    string          `json:"name"`
	Type    any             `json:"type"`
	Default json.RawMessage `json:"default,omitempty"`
	Column  string          `json:"column,omitempty"` // payload.ColumnProperty
}

type avroType struct {
	Type        string `json:"type"`
	LogicalType string `json:"logicalType,omitempty"`
	Precision   uint8  `json:"precision,omitempty"`
	Scale       uint8  `json:"scale,omitempty"`
	Items       any    `json:"items,omitempty"`
	Connect     string `json:"connect.name,omitempty"` // payload.JSONProperty
}

func avroText(r record) string {
	out := avroRecord{Type: "record", Name: r.avroName(), Namespace: r.space(), Fields: make([]avroField, len(r.fields))}
	for i := range r.fields {
		f := &r.fields[i]
		to := avroField{Name: f.name, Type: avroTypeOf(f.Type)}
		if f.renamed() {
			to.Column = f.Name
		}
		if f.NotNull {
			to.Default = literalDefault(f)
		} else {
			to.Type, to.Default = []any{"null", to.Type}, json.RawMessage("null")
		}
		out.Fields[i] = to
	}
	return encodeJSON(out)
}

// encodeJSON encodes what always encodes.
func encodeJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// literalDefault is the default of a column that is the same in every format, so that readers with
// this schema can read rows from before the column was added. Others have none.
func literalDefault(f *field) json.RawMessage {
	if f.Default == nil || f.Default.Func != "" {
		return nil
	}
	v, _, err := datum.DecodeValue(f.Default.Literal)
	if err != nil {
		return nil
	}
	switch v.Kind() {
	case datum.Bool, datum.SmallInt, datum.Integer, datum.BigInt, datum.Text, datum.Interval:
		return datum.AppendJSON(nil, v)
	case datum.Real, datum.Double:
		if f := v.Float(); !math.IsNaN(f) && !math.IsInf(f, 0) {
			return datum.AppendJSON(nil, v)
		}
	case datum.Null, datum.Decimal, datum.Blob, datum.Date, datum.Time, datum.Timestamp, datum.TimestampTZ, datum.UUID, datum.JSON, datum.JSONB, datum.List:
	}
	return nil
}

func avroTypeOf(t datum.Type) any {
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
		return avroType{Type: "bytes", LogicalType: "decimal", Precision: t.Precision, Scale: t.Scale}
	case datum.Blob:
		return "bytes"
	case datum.Date:
		return avroType{Type: "int", LogicalType: "date"}
	case datum.Time:
		return avroType{Type: "long", LogicalType: "time-micros"}
	case datum.Timestamp:
		return avroType{Type: "long", LogicalType: "local-timestamp-micros"}
	case datum.TimestampTZ:
		return avroType{Type: "long", LogicalType: "timestamp-micros"}
	case datum.UUID:
		return avroType{Type: "string", LogicalType: "uuid"}
	case datum.JSON, datum.JSONB:
		return avroType{Type: "string", Connect: payload.JSONType}
	case datum.List:
		return avroType{Type: "array", Items: []any{"null", avroTypeOf(*t.Elem)}}
	case datum.Text, datum.Interval, datum.Null:
	}
	return "string"
}

func avroWriter(fields []field) rowWriter {
	return func(dst []byte, row datum.Row) []byte {
		for i := range fields {
			f := &fields[i]
			v := row.Column(f.place)
			if !f.NotNull {
				dst = appendBranch(dst, v)
			}
			dst = appendAvro(dst, v)
		}
		return dst
	}
}

// appendBranch says which branch of a union with null follows.
func appendBranch(dst []byte, v datum.Value) []byte {
	if v.IsNull() {
		return append(dst, 0)
	}
	return append(dst, 2)
}

func appendAvro(dst []byte, v datum.Value) []byte {
	switch v.Kind() {
	case datum.Bool:
		if v.Bool() {
			return append(dst, 1)
		}
		return append(dst, 0)
	case datum.SmallInt, datum.Integer, datum.BigInt, datum.Date, datum.Time, datum.Timestamp, datum.TimestampTZ:
		return binary.AppendVarint(dst, v.Int())
	case datum.Real:
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(v.Float())))
	case datum.Double:
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v.Float()))
	case datum.Decimal:
		b := unscaled(v)
		return append(binary.AppendVarint(dst, int64(len(b))), b...)
	case datum.Text, datum.Interval, datum.JSON, datum.JSONB, datum.Blob:
		return append(binary.AppendVarint(dst, int64(len(v.Str()))), v.Str()...)
	case datum.UUID:
		return appendUUID(binary.AppendVarint(dst, uuidLetters), v)
	case datum.List:
		if items := v.List(); len(items) > 0 {
			dst = binary.AppendVarint(dst, int64(len(items)))
			for _, item := range items {
				dst = appendAvro(appendBranch(dst, item), item)
			}
		}
		return append(dst, 0)
	case datum.Null: // has no bytes
	}
	return dst
}

// unscaled returns a decimal's digits as the shortest big-endian integer in two's complement.
func unscaled(v datum.Value) []byte {
	hi, lo, _ := v.DecimalParts()
	var all [16]byte
	binary.BigEndian.PutUint64(all[:8], hi)
	binary.BigEndian.PutUint64(all[8:], lo)
	b := all[:]
	for len(b) > 1 && (b[0] == 0 && b[1] < 0x80 || b[0] == 0xff && b[1] >= 0x80) {
		b = b[1:]
	}
	return b
}

const uuidLetters = 36

func appendUUID(dst []byte, v datum.Value) []byte {
	u := v.UUIDBytes()
	for i, from := range []int{0, 4, 6, 8, 10} {
		if i > 0 {
			dst = append(dst, '-')
		}
		dst = hex.AppendEncode(dst, u[from:[]int{4, 6, 8, 10, 16}[i]])
	}
	return dst
}
