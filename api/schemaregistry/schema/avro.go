package schema

import (
	"encoding/json"
	"fmt"
	"maps"
	"unicode"

	"github.com/twmb/avro"
)

func (s *Schema) parseAvro(imports []Import) error {
	var names avro.SchemaCache
	for _, i := range imports {
		if _, err := parseLeniently(&names, i.Text); err != nil {
			return fmt.Errorf("%s, which it refers to: %w", i.Name, err)
		}
	}
	var err error
	if s.avro, err = parseLeniently(&names, s.Text); err != nil {
		return err
	}
	s.Text = compact(s.Text)
	form := newAvroForm(nil)
	s.Identity, err = form.text(s.Text)
	s.invalid = form.invalid
	return err
}

// inlinedAvro returns the canonical form of an Avro schema with the definitions of the imported types
// that it uses. Generated classes carry their schema in this form.
func (s *Schema) inlinedAvro() (string, error) {
	imported := map[string]avroDefinition{}
	for _, i := range s.imports {
		form := newAvroForm(nil)
		if _, err := form.text(i.Text); err != nil {
			return "", err
		}
		maps.Copy(imported, form.defined)
	}
	return newAvroForm(imported).text(s.Text)
}

// parseLeniently accepts what Apache Avro's parsers accept and the library does not: names with any
// letters, a null namespace, and a decimal without precision, which is its underlying type.
func parseLeniently(names *avro.SchemaCache, text string) (*avro.Schema, error) {
	s, err := names.Parse(text)
	if err == nil || !json.Valid([]byte(text)) {
		return s, err
	}
	node, err := decodeJSON(text)
	if err != nil {
		return nil, err
	}
	dropIgnored(node)
	rewritten, err := json.Marshal(node)
	if err != nil {
		return nil, fmt.Errorf("encode schema: %w", err)
	}
	return names.Parse(string(rewritten), avro.WithLaxNames(checkAvroName))
}

// dropIgnored removes the attributes that have no effect from a type and the types in it.
func dropIgnored(node any) {
	switch node := node.(type) {
	case []any:
		for _, item := range node {
			dropIgnored(item)
		}
	case map[string]any:
		if node["namespace"] == nil {
			delete(node, "namespace")
		}
		if node["logicalType"] == "decimal" && node["precision"] == nil {
			delete(node, "logicalType")
		}
		for _, key := range []string{"type", "fields", "items", "values"} {
			dropIgnored(node[key])
		}
	}
}

func checkAvroName(name string) error {
	valid := name != ""
	for i, c := range name {
		valid = valid && (c == '_' || unicode.IsLetter(c) || i > 0 && unicode.IsDigit(c))
	}
	if !valid {
		return fmt.Errorf("%q must consist of letters, digits and underscores, and not begin with a digit", name)
	}
	return nil
}
