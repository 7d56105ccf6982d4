package payload

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/twmb/avro"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/row"
)

// JSONProperty and JSONType mark a string that holds JSON text, in the way of Debezium and of Kafka
// Connect's sinks.
const (
	JSONProperty = "connect.name"
	JSONType     = connect.JSON
)

// ColumnProperty of an Avro field has the name of its column if no field can have that name.
const ColumnProperty = "column"

// binaryInput is what is left of an Avro payload.
type binaryInput struct {
	rest  []byte
	depth int
}

// avroReader appends the JSON text of one value.
type avroReader func(dst []byte, in *binaryInput) ([]byte, error)

func newAvroDecoder(root *avro.SchemaNode, columns *row.Schema) (*Decoder, error) {
	c := &avroCompiler{
		named:       map[string]*avroNamed{},
		readers:     map[*avro.SchemaNode]avroReader{},
		definitions: map[*avro.SchemaNode]*avro.SchemaNode{},
	}
	read, err := c.compile(root, "")
	if err != nil {
		return nil, err
	}
	if columns != nil {
		b := avroBinder{c, columns, map[*avro.SchemaNode]avroReader{}}
		read = b.bind(root, topLevel, keyTarget(columns))
	}
	return &Decoder{title: "Avro", read: func(dst, body []byte) ([]byte, error) {
		in := binaryInput{rest: body}
		dst, err := read(dst, &in)
		if err == nil && len(in.rest) > 0 {
			err = errLonger
		}
		return dst, err
	}}, nil
}

// avroCompiler makes readers. A type with a name has one reader, which its other uses call.
type avroCompiler struct {
	named       map[string]*avroNamed // by full name
	readers     map[*avro.SchemaNode]avroReader
	definitions map[*avro.SchemaNode]*avro.SchemaNode // of the nodes that refer to a named type
}

type avroNamed struct {
	node *avro.SchemaNode
	read avroReader // set once the type is compiled
}

// compile returns the reader of a node that is used in a namespace.
func (c *avroCompiler) compile(n *avro.SchemaNode, namespace string) (avroReader, error) {
	read, err := c.newReader(n, namespace)
	c.readers[n] = read
	return read, err
}

func (c *avroCompiler) newReader(n *avro.SchemaNode, namespace string) (avroReader, error) {
	if n.OkLogicalType() {
		if read := logicalReader(n); read != nil {
			return c.define(n, namespace, read), nil
		}
	}
	switch n.Type {
	case "null":
		return func(dst []byte, _ *binaryInput) ([]byte, error) { return append(dst, "null"...), nil }, nil
	case "boolean":
		return readBoolean, nil
	case "int", "long":
		return ofLong(func(i int64) (datum.Value, error) { return datum.IntOf(datum.BigInt, i), nil }), nil
	case "float":
		return readFloat, nil
	case "double":
		return readDouble, nil
	case "string":
		if n.Props[JSONProperty] == JSONType {
			return ofBytes(readJSON), nil
		}
		return readString, nil
	case "bytes":
		return ofBytes(appendBase64), nil
	case "fixed":
		return c.define(n, namespace, ofFixed(n.Size, appendBase64)), nil
	case "enum":
		return c.define(n, namespace, enumReader(n.Symbols)), nil
	case "record", "error":
		return c.record(n, namespace)
	case "array":
		return c.array(n, namespace)
	case "map":
		return c.object(n, namespace)
	case "union":
		if n.Branches != nil {
			return c.union(n, namespace)
		}
	}
	return c.reference(n, namespace)
}

// spaceOf returns the namespace of a type with a name, and its full name.
func spaceOf(n *avro.SchemaNode, namespace string) (space, full string) {
	if i := strings.LastIndexByte(n.Name, '.'); i >= 0 {
		return n.Name[:i], n.Name
	}
	if n.Namespace != "" {
		namespace = n.Namespace
	}
	return namespace, strings.TrimPrefix(namespace+"."+n.Name, ".")
}

func (c *avroCompiler) define(n *avro.SchemaNode, namespace string, read avroReader) avroReader {
	if n.Name != "" {
		_, full := spaceOf(n, namespace)
		c.named[full] = &avroNamed{n, read}
	}
	return read
}

func (c *avroCompiler) reference(n *avro.SchemaNode, namespace string) (avroReader, error) {
	name := n.Type
	found := c.named[name]
	if !strings.Contains(name, ".") && namespace != "" {
		if near := c.named[namespace+"."+name]; near != nil {
			found = near
		}
	}
	if found == nil {
		return nil, fmt.Errorf("the schema has no type %q", name)
	}
	c.definitions[n] = found.node
	return func(dst []byte, in *binaryInput) ([]byte, error) {
		if in.depth++; in.depth > maxDepth {
			return dst, errDeep
		}
		if len(dst) > maxJSON {
			return dst, errLarge
		}
		dst, err := found.read(dst, in)
		in.depth--
		return dst, err
	}, nil
}

// member is a member of a JSON object.
type member struct {
	prefix []byte // `{"name":` of the first, `,"name":` of the others
	read   avroReader
}

func (c *avroCompiler) record(n *avro.SchemaNode, namespace string) (avroReader, error) {
	space, full := spaceOf(n, namespace)
	named := &avroNamed{node: n}
	c.named[full] = named // its fields may be of the same type
	members := make([]member, len(n.Fields))
	for i := range n.Fields {
		f := &n.Fields[i]
		of, err := c.compile(&f.Type, space)
		if err != nil {
			return nil, err
		}
		members[i] = member{prefix: memberPrefix(i, fieldName(f)), read: of}
	}
	named.read = recordReader(members)
	return named.read, nil
}

func recordReader(members []member) avroReader {
	return func(dst []byte, in *binaryInput) ([]byte, error) {
		if len(members) == 0 {
			return append(dst, "{}"...), nil
		}
		var err error
		for i := range members {
			if dst, err = members[i].read(append(dst, members[i].prefix...), in); err != nil {
				return dst, err
			}
		}
		return append(dst, '}'), nil
	}
}

// fieldName returns the name of the column that a field is for.
func fieldName(f *avro.SchemaField) string {
	if column, ok := f.Props[ColumnProperty].(string); ok {
		return column
	}
	return f.Name
}

func memberPrefix(i int, name string) []byte {
	before := byte(',')
	if i == 0 {
		before = '{'
	}
	return append(jsontext.AppendString([]byte{before}, []byte(name)), ':')
}

func (c *avroCompiler) union(n *avro.SchemaNode, namespace string) (avroReader, error) {
	branches := make([]avroReader, len(n.Branches))
	for i := range n.Branches {
		var err error
		if branches[i], err = c.compile(&n.Branches[i], namespace); err != nil {
			return nil, err
		}
	}
	return unionReader(branches), nil
}

func unionReader(branches []avroReader) avroReader {
	return func(dst []byte, in *binaryInput) ([]byte, error) {
		i, err := in.long()
		if err != nil {
			return dst, err
		}
		if i < 0 || i >= int64(len(branches)) {
			return dst, fmt.Errorf("a union has no branch %d", i)
		}
		return branches[i](dst, in)
	}
}

func (c *avroCompiler) array(n *avro.SchemaNode, namespace string) (avroReader, error) {
	item, err := c.compile(n.Items, namespace)
	if err != nil {
		return nil, err
	}
	return arrayReader(item), nil
}

func arrayReader(item avroReader) avroReader {
	return func(dst []byte, in *binaryInput) ([]byte, error) {
		return in.blocks(dst, '[', ']', item)
	}
}

func (c *avroCompiler) object(n *avro.SchemaNode, namespace string) (avroReader, error) {
	value, err := c.compile(n.Values, namespace)
	if err != nil {
		return nil, err
	}
	return func(dst []byte, in *binaryInput) ([]byte, error) {
		return in.blocks(dst, '{', '}', func(dst []byte, in *binaryInput) ([]byte, error) {
			dst, err := readString(dst, in)
			if err != nil {
				return dst, err
			}
			return value(append(dst, ':'), in)
		})
	}, nil
}

// blocks reads the blocks that the items of an array or a map come in.
func (in *binaryInput) blocks(dst []byte, begin, end byte, item avroReader) ([]byte, error) {
	dst = append(dst, begin)
	start := len(dst)
	for {
		n, err := in.long()
		if n < 0 && err == nil { // its size in bytes follows, for those who skip it
			_, err = in.long()
			n = -n
		}
		if err != nil {
			return dst, err
		}
		if n == 0 {
			return append(dst, end), nil
		}
		for ; n != 0; n-- {
			if len(dst) > start {
				dst = append(dst, ',')
			}
			if dst, err = item(dst, in); err != nil {
				return dst, err
			}
			if len(dst) > maxJSON {
				return dst, errLarge
			}
		}
	}
}

// long reads a variable-length integer in zigzag coding.
func (in *binaryInput) long() (int64, error) {
	if len(in.rest) > 0 && in.rest[0] < 0x80 { // most are short
		b := in.rest[0]
		in.rest = in.rest[1:]
		return int64(b>>1) ^ -int64(b&1), nil
	}
	v, n := binary.Varint(in.rest)
	if n <= 0 {
		return 0, errShort
	}
	in.rest = in.rest[n:]
	return v, nil
}

func (in *binaryInput) take(n int64) ([]byte, error) {
	if n < 0 || n > int64(len(in.rest)) {
		return nil, errShort
	}
	b := in.rest[:n]
	in.rest = in.rest[n:]
	return b, nil
}

// sized reads bytes that follow their number.
func (in *binaryInput) sized() ([]byte, error) {
	n, err := in.long()
	if err != nil {
		return nil, err
	}
	return in.take(n)
}

func readBoolean(dst []byte, in *binaryInput) ([]byte, error) {
	b, err := in.take(1)
	if err != nil {
		return dst, err
	}
	return datum.AppendJSON(dst, datum.BoolOf(b[0] != 0)), nil
}

func readFloat(dst []byte, in *binaryInput) ([]byte, error) {
	b, err := in.take(4)
	if err != nil {
		return dst, err
	}
	return datum.AppendJSON(dst, datum.FloatOf(datum.Real, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))))), nil
}

func readDouble(dst []byte, in *binaryInput) ([]byte, error) {
	b, err := in.take(8)
	if err != nil {
		return dst, err
	}
	return datum.AppendJSON(dst, datum.FloatOf(datum.Double, math.Float64frombits(binary.LittleEndian.Uint64(b)))), nil
}

func readString(dst []byte, in *binaryInput) ([]byte, error) {
	b, err := in.sized()
	if err != nil {
		return dst, err
	}
	return jsontext.AppendString(dst, b), nil
}

func appendBase64(dst, b []byte) ([]byte, error) {
	return append(base64.StdEncoding.AppendEncode(append(dst, '"'), b), '"'), nil
}

func ofBytes(write bytesWriter) avroReader {
	return func(dst []byte, in *binaryInput) ([]byte, error) {
		b, err := in.sized()
		if err != nil {
			return dst, err
		}
		return write(dst, b)
	}
}

func ofFixed(size int, write bytesWriter) avroReader {
	return func(dst []byte, in *binaryInput) ([]byte, error) {
		b, err := in.take(int64(size))
		if err != nil {
			return dst, err
		}
		return write(dst, b)
	}
}

func enumReader(symbols []string) avroReader {
	texts := make([][]byte, len(symbols))
	for i, s := range symbols {
		texts[i] = jsontext.AppendString(nil, []byte(s))
	}
	return func(dst []byte, in *binaryInput) ([]byte, error) {
		i, err := in.long()
		if err != nil {
			return dst, err
		}
		if i < 0 || i >= int64(len(texts)) {
			return dst, fmt.Errorf("an enum has no symbol %d", i)
		}
		return append(dst, texts[i]...), nil
	}
}

// ofLong reads an integer that stands for a value.
func ofLong(value func(int64) (datum.Value, error)) avroReader {
	return func(dst []byte, in *binaryInput) ([]byte, error) {
		i, err := in.long()
		if err != nil {
			return dst, err
		}
		v, err := value(i)
		if err != nil {
			return dst, err
		}
		return datum.AppendJSON(dst, v), nil
	}
}
