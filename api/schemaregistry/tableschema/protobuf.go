package tableschema

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// The types of fields are those that Kafka Connect's converter gives them. Lists may have nulls in
// them, which a repeated field cannot have, so they are JSON text.

func protobufText(r record) string {
	var imports, lines []string
	for i := range r.fields {
		f := &r.fields[i]
		kind, file := protobufTypeOf(f.Type.Kind)
		label := ""
		if !f.NotNull && file == "" {
			label = "optional "
		}
		options := metaOf(f)
		if options != "" {
			imports = append(imports, "confluent/meta.proto")
		}
		if file != "" {
			imports = append(imports, file)
		}
		lines = append(lines, fmt.Sprintf("  %s%s %s = %d%s;\n", label, kind, f.name, numberOf(f), options))
	}
	var out strings.Builder
	out.WriteString("syntax = \"proto3\";\n")
	if space := r.space(); space != "" {
		fmt.Fprintf(&out, "package %s;\n", space)
	}
	slices.Sort(imports)
	for _, file := range slices.Compact(imports) {
		fmt.Fprintf(&out, "import %q;\n", file)
	}
	fmt.Fprintf(&out, "message %s {\n%s}\n", identifier(r.name), strings.Join(lines, ""))
	return out.String()
}

// metaOf is the option that says of a field what its type and name do not. protobufjs reads it in no
// shorter form.
func metaOf(f *field) string {
	var params []string
	if f.Type.Kind.IsJSON() || f.Type.Kind == datum.List {
		params = append(params, fmt.Sprintf("(confluent.field_meta).params = {key: %q, value: %q}", payload.JSONProperty, payload.JSONType))
	}
	if f.renamed() {
		params = append(params, fmt.Sprintf("(confluent.field_meta).params = {key: %q, value: %s}", payload.ColumnProperty, protobufString(f.Name)))
	}
	if params == nil {
		return ""
	}
	return " [" + strings.Join(params, ", ") + "]"
}

// protobufString is a string literal of a .proto file.
func protobufString(s string) string {
	out := []byte{'"'}
	for _, c := range []byte(s) {
		if c == '"' || c == '\\' || c < ' ' || c >= 0x7f {
			out = fmt.Appendf(out, `\%03o`, c)
			continue
		}
		out = append(out, c)
	}
	return string(append(out, '"'))
}

// numberOf returns the number of a column's field, which stays when the column is renamed and when
// others come and go.
func numberOf(f *field) protowire.Number {
	n := protowire.Number(f.ID)
	if n >= protowire.FirstReservedNumber {
		n += protowire.LastReservedNumber - protowire.FirstReservedNumber + 1
	}
	return n
}

// protobufTypeOf returns the type of a column's field, and the file that has it if it is a message.
func protobufTypeOf(k datum.Kind) (name, file string) {
	switch k {
	case datum.Bool:
		return "bool", ""
	case datum.SmallInt, datum.Integer:
		return "int32", ""
	case datum.BigInt:
		return "int64", ""
	case datum.Real:
		return "float", ""
	case datum.Double:
		return "double", ""
	case datum.Blob:
		return "bytes", ""
	case datum.Decimal:
		return ".confluent.type.Decimal", "confluent/type/decimal.proto"
	case datum.Date:
		return ".google.type.Date", "google/type/date.proto"
	case datum.Time:
		return ".google.type.TimeOfDay", "google/type/timeofday.proto"
	case datum.Timestamp, datum.TimestampTZ:
		return ".google.protobuf.Timestamp", "google/protobuf/timestamp.proto"
	case datum.Text, datum.Interval, datum.UUID, datum.JSON, datum.JSONB, datum.List, datum.Null:
	}
	return "string", ""
}

func protobufWriter(fields []field) rowWriter {
	tags := make([][]byte, len(fields))
	for i := range fields {
		tags[i] = protowire.AppendTag(nil, numberOf(&fields[i]), wireType(fields[i].Type.Kind))
	}
	return func(dst []byte, row datum.Row) []byte {
		for i := range fields {
			if v := row.Column(fields[i].place); !v.IsNull() {
				dst = appendProtobuf(append(dst, tags[i]...), v, &fields[i].Type)
			}
		}
		return dst
	}
}

func wireType(k datum.Kind) protowire.Type {
	switch k {
	case datum.Bool, datum.SmallInt, datum.Integer, datum.BigInt:
		return protowire.VarintType
	case datum.Real:
		return protowire.Fixed32Type
	case datum.Double:
		return protowire.Fixed64Type
	case datum.Text, datum.Interval, datum.JSON, datum.JSONB, datum.Blob, datum.UUID, datum.Decimal, datum.Date, datum.Time, datum.Timestamp, datum.TimestampTZ, datum.List, datum.Null:
	}
	return protowire.BytesType
}

func appendProtobuf(dst []byte, v datum.Value, t *datum.Type) []byte {
	switch v.Kind() {
	case datum.Bool:
		return protowire.AppendVarint(dst, protowire.EncodeBool(v.Bool()))
	case datum.SmallInt, datum.Integer, datum.BigInt:
		return protowire.AppendVarint(dst, uint64(v.Int()))
	case datum.Real:
		return protowire.AppendFixed32(dst, math.Float32bits(float32(v.Float())))
	case datum.Double:
		return protowire.AppendFixed64(dst, math.Float64bits(v.Float()))
	case datum.Text, datum.Interval, datum.JSON, datum.JSONB, datum.Blob:
		return protowire.AppendString(dst, v.Str())
	case datum.UUID:
		return appendUUID(append(dst, uuidLetters), v)
	case datum.Decimal, datum.Date, datum.Time, datum.Timestamp, datum.TimestampTZ, datum.List, datum.Null:
	}
	return embed(dst, func(dst []byte) []byte { return appendMessage(dst, v, t) })
}

// embed appends what has its length before it: up to 127 bytes of it need no second copy.
func embed(dst []byte, write func([]byte) []byte) []byte {
	start := len(dst) + 1
	dst = write(append(dst, 0))
	size := len(dst) - start
	if size < 0x80 {
		dst[start-1] = byte(size)
		return dst
	}
	length := binary.AppendUvarint(nil, uint64(size))
	return slices.Replace(dst, start-1, start, length...)
}

// appendMessage appends the fields of a value that is a message, and a list as JSON.
func appendMessage(dst []byte, v datum.Value, t *datum.Type) []byte {
	switch v.Kind() {
	case datum.Decimal:
		_, _, scale := v.DecimalParts()
		dst = protowire.AppendBytes(protowire.AppendTag(dst, 1, protowire.BytesType), unscaled(v))
		return appendNumbers(dst, 2, int64(t.Precision), int64(scale))
	case datum.Date:
		year, month, day := time.Unix(v.Int()*86400, 0).UTC().Date()
		return appendNumbers(dst, 1, int64(year), int64(month), int64(day))
	case datum.Time:
		seconds := v.Int() / 1_000_000
		return appendNumbers(dst, 1, seconds/3600, seconds/60%60, seconds%60, v.Int()%1_000_000*1000)
	case datum.Timestamp, datum.TimestampTZ:
		seconds, micros := v.Int()/1_000_000, v.Int()%1_000_000
		if micros < 0 {
			seconds, micros = seconds-1, micros+1_000_000
		}
		return appendNumbers(dst, 1, seconds, micros*1000)
	case datum.List, datum.Null, datum.Bool, datum.SmallInt, datum.Integer, datum.BigInt, datum.Real, datum.Double, datum.Text, datum.Interval, datum.JSON, datum.JSONB, datum.Blob, datum.UUID:
	}
	return datum.AppendJSON(dst, v)
}

// appendNumbers appends integer fields that have numbers from first on.
func appendNumbers(dst []byte, first protowire.Number, values ...int64) []byte {
	for i, v := range values {
		if v != 0 {
			dst = protowire.AppendVarint(protowire.AppendTag(dst, first+protowire.Number(i), protowire.VarintType), uint64(v))
		}
	}
	return dst
}
