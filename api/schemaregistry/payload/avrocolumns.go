package payload

import (
	"github.com/twmb/avro"

	"kalamlog.dev/kalam/internal/expr"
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
	case n.Type == "array" && to.kind() == expr.List:
		return arrayReader(b.bind(n.Items, columnLevel, to.element()))
	}
	if read := columnReader(n, to); read != nil {
		return read
	}
	return b.readers[n]
}

func isRecord(n *avro.SchemaNode) bool { return n.Type == "record" || n.Type == "error" }

func (b *avroBinder) row(n *avro.SchemaNode, at level) avroReader {
	members := make([]member, len(n.Fields))
	for i := range n.Fields {
		f := &n.Fields[i]
		name, below := fieldName(f), columnLevel
		if at == topLevel && HoldsRow(b.columns, name) {
			below = rowLevel
		}
		members[i] = member{memberPrefix(i, name), b.bind(&f.Type, below, targetOf(b.columns, name))}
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
		if to.kind() == expr.Text && (n.LogicalType == "duration" || n.LogicalType == "big-decimal") {
			write = to.refuseBytes // they encode numbers
		}
		if n.Type == "fixed" {
			return ofFixed(n.Size, write)
		}
		return ofBytes(write)
	case "string":
		if to.kind() == expr.Text { // even if it is annotated as JSON
			return readString
		}
	case "int", "long":
		return connectTimeReader(n, to.kind())
	}
	return nil
}

// connectTimeReader returns the reader of a date or time type of Kafka Connect or Debezium. It
// returns nil for other types, and for columns that store the number itself.
func connectTimeReader(n *avro.SchemaNode, column expr.Kind) avroReader {
	name, _ := n.Props[JSONProperty].(string)
	t, ok := ConnectTimeOf(name)
	if !ok || column != expr.Date && column != expr.Time && column != expr.Timestamp && column != expr.TimestampTZ {
		return nil
	}
	return ofLong(func(i int64) (expr.Value, error) {
		v, valid := t.Value(i)
		if !valid {
			return v, errInstant
		}
		return v, nil
	})
}
