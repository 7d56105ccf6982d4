package schema

import (
	"fmt"
	"maps"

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
