package schema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"strings"
)

// IdentityOf returns the Identity of an Avro schema or a JSON Schema without compiling it. ok is false
// for Protobuf and for text that is not JSON.
func IdentityOf(t Type, text string) (identity string, ok bool) {
	var err error
	switch t {
	case Avro:
		identity, err = newAvroForm(nil).text(text)
	case JSON:
		identity, err = sortedJSON(text)
	case Protobuf:
		return "", false
	}
	return identity, err == nil
}

// Normalized returns a text that is equal for schemas that differ only in spelling, in the order of
// Protobuf's imports, fields and enum values, or in whether Avro types are imported or inlined.
func (s *Schema) Normalized() (string, error) {
	switch s.Type {
	case Avro:
		return s.inlinedAvro()
	case Protobuf:
		return s.sortedText(), nil
	case JSON:
	}
	return s.Identity, nil
}

// Sorted returns a Protobuf schema whose Text is the normalized one.
func (s *Schema) Sorted() (*Schema, error) { return Parse(Protobuf, s.sortedText(), s.imports) }

func (s *Schema) sortedText() string { return (&printer{sorted: true}).file(s.proto) }

// compact removes the white space of valid JSON.
func compact(text string) string {
	var out bytes.Buffer
	if json.Compact(&out, []byte(text)) != nil {
		return text
	}
	return out.String()
}

// sortedJSON returns JSON text with the keys of objects in order.
func sortedJSON(text string) (string, error) {
	v, err := decodeJSON(text)
	if err != nil {
		return "", err
	}
	out, err := json.Marshal(v)
	return string(out), err
}

// decodeJSON decodes text into maps and slices. Numbers keep their spelling.
func decodeJSON(text string) (any, error) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, fmt.Errorf("decode schema: %w", err)
	}
	return v, nil
}

// canonicalNumbers gives equal numbers such as 1, 1.0 and 1e0 one spelling, in place.
func canonicalNumbers(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for name, member := range v {
			v[name] = canonicalNumbers(member)
		}
	case []any:
		for i, item := range v {
			v[i] = canonicalNumbers(item)
		}
	case json.Number:
		return canonicalNumber(v)
	}
	return v
}

// canonicalNumber leaves negative zero unchanged, and numbers whose decimal form would be long.
func canonicalNumber(n json.Number) json.Number {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(string(n)), "e")
	if len(mantissa) > 64 || len(strings.TrimLeft(exponent, "+-0")) > 2 {
		return n
	}
	r, ok := new(big.Rat).SetString(string(n))
	if !ok || r.Sign() == 0 && n[0] == '-' {
		return n
	}
	digits, _ := r.FloatPrec()
	return json.Number(r.FloatString(digits))
}
