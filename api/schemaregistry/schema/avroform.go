package schema

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// avroForm rewrites a decoded Avro schema in one canonical spelling. Unlike Avro's Parsing Canonical
// Form it keeps documentation, defaults, aliases, logical types and custom properties. It does not
// change its input.
type avroForm struct {
	imported map[string]avroDefinition // by full name; each is inlined where it is first used
	defined  map[string]avroDefinition // the named types that were visited
	invalid  error                     // the first violation of the specification that the parser tolerates
	odd      bool                      // a spelling was seen that the specification does not define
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
	full := f.fullName(name, namespace)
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

func (f *avroForm) fullName(name, namespace string) string {
	f.odd = f.odd || strings.HasPrefix(name, ".")
	if strings.Contains(name, ".") || namespace == "" {
		return strings.TrimPrefix(name, ".")
	}
	return namespace + "." + name
}

func (f *avroForm) object(node map[string]any, namespace string) any {
	out := maps.Clone(node)
	// These attributes are never custom properties: they are ignored where they do not apply.
	for _, key := range []string{"name", "namespace", "aliases", "doc", "fields", "symbols", "size", "items", "values"} {
		delete(out, key)
	}
	kind, _ := node["type"].(string)
	f.odd = f.odd || hasOddAttribute(node, avroContent[kind])
	switch content := avroContent[kind]; content {
	case "":
		f.odd = f.odd || !slices.Contains(avroPrimitives, kind)
		if out["type"] = f.of(node["type"], namespace); len(out) == 1 {
			return out["type"]
		}
	case "items", "values":
		out[content] = f.of(node[content], namespace)
	default:
		out[content] = node[content]
		f.named(out, node, namespace)
	}
	return out
}

// hasOddAttribute reports whether a type or a field has an attribute of the wrong JSON type, or the
// content of another kind of type.
func hasOddAttribute(node map[string]any, content string) bool {
	for key, value := range node {
		valid := true
		switch key {
		case "name", "namespace", "doc":
			valid = isString(value)
		case "aliases":
			aliases, ok := value.([]any)
			valid = ok && !slices.ContainsFunc(aliases, func(alias any) bool { return !isString(alias) })
		case "fields", "symbols", "size", "items", "values":
			valid = key == content
		}
		if !valid {
			return true
		}
	}
	return false
}

func isString(v any) bool {
	_, ok := v.(string)
	return ok
}

// named completes the form of a record, enum or fixed type.
func (f *avroForm) named(out, node map[string]any, enclosing string) {
	name, _ := node["name"].(string)
	namespace, explicit := node["namespace"].(string)
	if !explicit {
		namespace = enclosing
	}
	name = f.fullName(name, namespace)
	namespace = name[:max(0, strings.LastIndexByte(name, '.'))]
	f.defined[name] = avroDefinition{node, enclosing}
	out["name"] = name
	f.annotate(out, node, namespace)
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
	f.odd = f.odd || hasOddAttribute(node, "")
	out := maps.Clone(node)
	out["type"] = f.of(node["type"], namespace)
	if n, ok := out["default"].(json.Number); ok && isFloating(out["type"]) {
		out["default"] = canonicalNumber(n)
	}
	f.annotate(out, node, "")
	if out["order"] == "ascending" {
		delete(out, "order")
	}
	return out
}

// isFloating reports whether a canonical type is a floating-point type, or a union that begins with one.
func isFloating(form any) bool {
	if branches, ok := form.([]any); ok && len(branches) > 0 {
		form = branches[0]
	}
	return form == "float" || form == "double"
}

// annotate sets the documentation and the aliases, which are a set, unless they are null or absent.
func (f *avroForm) annotate(out, node map[string]any, namespace string) {
	delete(out, "doc")
	delete(out, "aliases")
	if node["doc"] != nil {
		out["doc"] = node["doc"]
	}
	aliases, _ := node["aliases"].([]any)
	var names []string
	for _, alias := range aliases {
		names = append(names, f.fullName(fmt.Sprint(alias), namespace))
	}
	if slices.Sort(names); len(names) > 0 {
		out["aliases"] = slices.Compact(names)
	}
}

func (f *avroForm) reject(format string, args ...any) {
	if f.invalid == nil {
		f.invalid = fmt.Errorf(format, args...)
	}
}

// text returns the canonical form of a schema as JSON, with the keys of objects in order. A schema
// with an odd spelling is not rewritten: some clients cannot parse it, so it must not get the id of a
// valid schema.
func (f *avroForm) text(schema string) (string, error) {
	node, err := decodeJSON(schema)
	if err != nil {
		return "", err
	}
	node = replaceNumbers(node, canonicalAvroNumber)
	if form := f.of(node, ""); !f.odd {
		node = form
	}
	out, err := json.Marshal(node)
	return string(out), err
}
