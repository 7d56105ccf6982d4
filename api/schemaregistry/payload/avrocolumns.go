package payload

import (
	"github.com/twmb/avro"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/row"
)

// avroBinder adapts the readers of a compiled schema to the columns of a table.
type avroBinder struct {
	*avroCompiler
	columns *row.Schema
	rows    map[*avro.SchemaNode]avroReader // of the records inside an envelope
}

// level is the position of a value in a payload.
type level int

const (
	topLevel    level = iota // a row, an envelope or a key
	rowLevel                 // a row inside an envelope
	columnLevel              // the value of a column
)

func (b *avroBinder) bind(n *avro.SchemaNode, at level, to target) avroReader {
	if defined := b.definitions[n]; defined != nil {
		n = defined
	}
	switch {
	case n.Branches != nil:
		branches := make([]avroReader, len(n.Branches))
		for i := range branches {
			branches[i] = b.bind(&n.Branches[i], at, to)
		}
		return unionReader(branches)
	case isRecord(n) && at == topLevel:
		return b.row(n, at)
	case isRecord(n) && at == rowLevel:
		if b.rows[n] == nil {
			b.rows[n] = b.row(n, at)
		}
		return b.rows[n]
	case n.Type == "array" && to.kind() == datum.List:
		return arrayReader(b.bind(n.Items, columnLevel, to.element()))
	}
	if s := connectSchemaOf(n, to); s != nil {
		read := b.readers[n]
		return func(dst []byte, in *binaryInput) ([]byte, error) {
			out, err := read(dst, in)
			if err != nil {
				return out, err
			}
			return to.convert(s, out, len(dst))
		}
	}
	if read := columnReader(n, to); read != nil {
		return read
	}
	return b.readers[n]
}

func isRecord(n *avro.SchemaNode) bool { return n.Type == "record" || n.Type == "error" }

func (b *avroBinder) row(n *avro.SchemaNode, at level) avroReader {
	members := make([]member, len(n.Fields))
	names := make([]string, len(n.Fields))
	for i := range n.Fields {
		names[i] = fieldName(&n.Fields[i])
	}
	isEnvelope := at == topLevel && connect.IsEnvelope(b.columns, names)
	for i, name := range names {
		below := columnLevel
		if isEnvelope && connect.HoldsRow(name) {
			below = rowLevel
		}
		members[i] = member{memberPrefix(i, name), b.bind(&n.Fields[i].Type, below, targetOf(b.columns, name))}
	}
	return recordReader(members)
}

// columnReader returns the reader of a scalar whose JSON form depends on its column, otherwise nil.
func columnReader(n *avro.SchemaNode, to target) avroReader {
	if to.column == nil || n.OkLogicalType() && logicalReader(n) != nil {
		return nil
	}
	switch n.Type {
	case "bytes", "fixed":
		write := to.bytes()
		if to.kind() == datum.Text && (n.LogicalType == "duration" || n.LogicalType == "big-decimal") {
			write = to.refuseBytes // they encode numbers
		}
		if n.Type == "fixed" {
			return ofFixed(n.Size, write)
		}
		return ofBytes(write)
	case "string":
		if to.kind() == datum.Text { // even if it is annotated as JSON
			return readString
		}
		if n.Props[JSONProperty] == JSONType {
			return ofBytes(to.appendDocument)
		}
	}
	return nil
}

// connectSchemaOf returns the logical type of Kafka Connect or Debezium that must be converted for
// a column, or nil.
func connectSchemaOf(n *avro.SchemaNode, to target) *connect.Schema {
	name, _ := n.Props[JSONProperty].(string)
	if !to.needsConversion(name) || n.OkLogicalType() && logicalReader(n) != nil {
		return nil
	}
	parameters, _ := n.Props["connect.parameters"].(map[string]any)
	length, _ := parameters["length"].(string)
	return &connect.Schema{Name: name, Parameters: map[string]string{"length": length}}
}
