package schema

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// avroForm rewrites a decoded Avro schema with full names and with "int" for {"type": "int"}. It keeps
// every other spelling, because some clients cannot parse one that others accept, and all get the text
// that was registered first. It does not change its input.
type avroForm struct {
	imported map[string]avroDefinition // by full name; each is inlined where it is first used
	defined  map[string]avroDefinition // the named types that were visited
	invalid  error                     // the first violation of the specification that the parser tolerates
}

// avroDefinition is a named type and the namespace that encloses it.
type avroDefinition struct {
	node      map[string]any
	namespace string
}

var avroPrimitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}

// avroContent names the attribute that defines each complex type.
var avroContent = map[string]string{
	"record": "fields", "error": "fields", "enum": "symbols", "fixed": "size",
	"array": "items", "map": "values",
}

func newAvroForm(imported map[string]avroDefinition) *avroForm {
	return &avroForm{imported: imported, defined: map[string]avroDefinition{}}
}

// of returns the canonical form of a type that appears in a namespace.
func (f *avroForm) of(node any, namespace string) any {
	switch node := node.(type) {
	case string:
		return f.reference(node, namespace)
	case []any:
		branches := make([]any, len(node))
		for i, branch := range node {
			branches[i] = f.of(branch, namespace)
		}
		return branches
	case map[string]any:
		return f.object(node, namespace)
	}
	return node
}

func (f *avroForm) reference(name, namespace string) any {
	if slices.Contains(avroPrimitives, name) {
		return name
	}
	full := fullName(name, namespace)
	for _, candidate := range []string{full, name} { // Java also searches the null namespace
		if _, ok := f.defined[candidate]; ok {
			break
		}
		if d, ok := f.imported[candidate]; ok {
			return f.object(d.node, d.namespace)
		}
	}
	return full
}

func fullName(name, namespace string) string {
	if strings.Contains(name, ".") || namespace == "" {
		return name
	}
	return namespace + "." + name
}

func (f *avroForm) object(node map[string]any, namespace string) any {
	out := maps.Clone(node)
	kind, _ := node["type"].(string)
	switch content := avroContent[kind]; content {
	case "":
		if len(node) == 1 && slices.Contains(avroPrimitives, kind) {
			return kind
		}
		out["type"] = f.of(node["type"], namespace)
	case "items", "values":
		out[content] = f.of(node[content], namespace)
	default:
		f.named(out, node, namespace)
	}
	return out
}

// named completes the form of a record, enum or fixed type.
func (f *avroForm) named(out, node map[string]any, enclosing string) {
	name, _ := node["name"].(string)
	namespace, explicit := node["namespace"].(string)
	if explicit {
		delete(out, "namespace")
	} else {
		namespace = enclosing
	}
	name = fullName(name, namespace)
	namespace = name[:max(0, strings.LastIndexByte(name, '.'))]
	f.defined[name] = avroDefinition{node, enclosing}
	out["name"] = name
	if size, ok := out["size"].(string); ok {
		f.reject("the size of %s is the string %q and must be a number", name, size)
	}
	if fields, ok := out["fields"].([]any); ok {
		forms := make([]any, len(fields))
		for i, field := range fields {
			forms[i] = f.field(field, namespace)
		}
		out["fields"] = forms
	}
}

func (f *avroForm) field(field any, namespace string) any {
	node, ok := field.(map[string]any)
	if !ok {
		return field
	}
	kind, _ := node["type"].(string)
	if content, ok := avroContent[kind]; ok && node[content] != nil {
		f.reject(`the field %q has the undefined type %q: write "type": {"type": %[2]q, %q: ...}`,
			node["name"], kind, content)
		return node
	}
	out := maps.Clone(node)
	out["type"] = f.of(node["type"], namespace)
	return out
}

func (f *avroForm) reject(format string, args ...any) {
	if f.invalid == nil {
		f.invalid = fmt.Errorf(format, args...)
	}
}

// text returns the canonical form of a schema as JSON, with the keys of objects in order.
func (f *avroForm) text(schema string) (string, error) {
	node, err := decodeJSON(schema)
	if err != nil {
		return "", err
	}
	out, err := json.Marshal(f.of(node, ""))
	return string(out), err
}
