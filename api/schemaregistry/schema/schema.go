package schema

import (
	"fmt"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/twmb/avro"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kalamlog.dev/kalam/internal/problem"
)

// Type is the kind of a schema, by the name that the registry's clients give it.
type Type string

// The types.
const (
	Avro     Type = "AVRO"
	JSON     Type = "JSON"
	Protobuf Type = "PROTOBUF"
)

// Types lists them in the order of Confluent's registry.
func Types() []Type { return []Type{JSON, Protobuf, Avro} }

// ParseType reads the name of a type. Without a name it is Avro, the oldest.
func ParseType(name string) (Type, error) {
	switch t := Type(name); t {
	case "":
		return Avro, nil
	case Avro, JSON, Protobuf:
		return t, nil
	}
	return "", problem.New(problem.InvalidDefinition, "%q is not a type of schemas", name).WithHint("types are AVRO, JSON and PROTOBUF")
}

// Import is a schema that others name.
type Import struct {
	Name string // by which they name it: a type, the URL of a $ref, the path of an import
	Text string
}

// Schema is a schema that was understood. Immutable.
type Schema struct {
	Type Type
	// Text is what the registry keeps and gives to clients.
	Text string
	// Identity is the same for schemas that differ only in white space, key order and spelling.
	Identity string

	imports []Import
	invalid error
	avro    *avro.Schema
	json    *jsonschema.Schema
	proto   protoreflect.FileDescriptor
	plain   string // see TextWithoutOptions
}

// maxText is the longest schema in bytes: what is compiled takes much more.
const maxText = 1 << 20

// Parse understands a schema. It may name the imports, of which those come first that others name.
// The error is a *problem.Error.
func Parse(t Type, text string, imports []Import) (*Schema, error) {
	if len(text) > maxText {
		return nil, problem.New(problem.InvalidDefinition, "the schema has %d bytes, and a schema has at most %d", len(text), maxText)
	}
	if strings.TrimSpace(text) == "" {
		return nil, problem.New(problem.InvalidDefinition, "the schema is empty")
	}
	s := &Schema{Type: t, Text: text, imports: imports}
	var err error
	switch t {
	case Avro:
		err = s.parseAvro(imports)
	case JSON:
		err = s.parseJSON(imports)
	case Protobuf:
		err = s.parseProtobuf(imports)
	default:
		err = fmt.Errorf("schemas of type %q are unknown", t)
	}
	if err != nil {
		return nil, t.invalid(err)
	}
	return s, nil
}

// Validate returns a *problem.Error if the schema violates its specification in a way that Parse
// tolerates. Stored schemas of this kind stay usable, but new ones are refused: most clients cannot
// parse them.
func (s *Schema) Validate() error {
	if s.invalid != nil {
		return s.Type.invalid(s.invalid)
	}
	return nil
}

func (t Type) invalid(err error) error {
	return problem.New(problem.InvalidDefinition, "the schema is not valid %s: %s", t.title(), err).Because(err)
}

// title is the type's name in a sentence.
func (t Type) title() string {
	switch t {
	case JSON:
		return "JSON Schema"
	case Protobuf:
		return "Protobuf"
	case Avro:
	}
	return "Avro"
}

// Avro returns the tree of an Avro schema, nil for others. Each call makes it anew.
func (s *Schema) Avro() *avro.SchemaNode {
	if s.avro == nil {
		return nil
	}
	return s.avro.Root()
}

// JSON returns a JSON Schema, nil for others.
func (s *Schema) JSON() *jsonschema.Schema { return s.json }

// Protobuf returns the file that a Protobuf schema is, nil for others.
func (s *Schema) Protobuf() protoreflect.FileDescriptor { return s.proto }
