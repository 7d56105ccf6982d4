package tableschema

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"math"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/internal/sql/expr"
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
	v, _, err := expr.DecodeValue(f.Default.Literal)
	if err != nil {
		return nil
	}
	switch v.Kind() {
	case expr.Bool, expr.SmallInt, expr.Integer, expr.BigInt, expr.Text, expr.Interval:
		return expr.AppendJSON(nil, v)
	case expr.Real, expr.Double:
		if f := v.Float(); !math.IsNaN(f) && !math.IsInf(f, 0) {
			return expr.AppendJSON(nil, v)
		}
	case expr.Null, expr.Decimal, expr.Blob, expr.Date, expr.Time, expr.Timestamp, expr.TimestampTZ, expr.UUID, expr.JSON, expr.JSONB, expr.List:
	}
	return nil
}

func avroTypeOf(t expr.Type) any {
	switch t.Kind {
	case expr.Bool:
		return "boolean"
	case expr.SmallInt, expr.Integer:
		return "int"
	case expr.BigInt:
		return "long"
	case expr.Real:
		return "float"
	case expr.Double:
		return "double"
	case expr.Decimal:
		return avroType{Type: "bytes", LogicalType: "decimal", Precision: t.Precision, Scale: t.Scale}
	case expr.Blob:
		return "bytes"
	case expr.Date:
		return avroType{Type: "int", LogicalType: "date"}
	case expr.Time:
		return avroType{Type: "long", LogicalType: "time-micros"}
	case expr.Timestamp:
		return avroType{Type: "long", LogicalType: "local-timestamp-micros"}
	case expr.TimestampTZ:
		return avroType{Type: "long", LogicalType: "timestamp-micros"}
	case expr.UUID:
		return avroType{Type: "string", LogicalType: "uuid"}
	case expr.JSON, expr.JSONB:
		return avroType{Type: "string", Connect: payload.JSONType}
	case expr.List:
		return avroType{Type: "array", Items: []any{"null", avroTypeOf(*t.Elem)}}
	case expr.Text, expr.Interval, expr.Null:
	}
	return "string"
}

func avroWriter(fields []field) rowWriter {
	return func(dst []byte, row expr.Row) []byte {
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
func appendBranch(dst []byte, v expr.Value) []byte {
	if v.IsNull() {
		return append(dst, 0)
	}
	return append(dst, 2)
}

func appendAvro(dst []byte, v expr.Value) []byte {
	switch v.Kind() {
	case expr.Bool:
		if v.Bool() {
			return append(dst, 1)
		}
		return append(dst, 0)
	case expr.SmallInt, expr.Integer, expr.BigInt, expr.Date, expr.Time, expr.Timestamp, expr.TimestampTZ:
		return binary.AppendVarint(dst, v.Int())
	case expr.Real:
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(v.Float())))
	case expr.Double:
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v.Float()))
	case expr.Decimal:
		b := unscaled(v)
		return append(binary.AppendVarint(dst, int64(len(b))), b...)
	case expr.Text, expr.Interval, expr.JSON, expr.JSONB, expr.Blob:
		return append(binary.AppendVarint(dst, int64(len(v.Str()))), v.Str()...)
	case expr.UUID:
		return appendUUID(binary.AppendVarint(dst, uuidLetters), v)
	case expr.List:
		if items := v.List(); len(items) > 0 {
			dst = binary.AppendVarint(dst, int64(len(items)))
			for _, item := range items {
				dst = appendAvro(appendBranch(dst, item), item)
			}
		}
		return append(dst, 0)
	case expr.Null: // has no bytes
	}
	return dst
}

// unscaled returns a decimal's digits as the shortest big-endian integer in two's complement.
func unscaled(v expr.Value) []byte {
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

func appendUUID(dst []byte, v expr.Value) []byte {
	u := v.UUIDBytes()
	for i, from := range []int{0, 4, 6, 8, 10} {
		if i > 0 {
			dst = append(dst, '-')
		}
		dst = hex.AppendEncode(dst, u[from:[]int{4, 6, 8, 10, 16}[i]])
	}
	return dst
}
