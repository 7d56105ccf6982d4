package connect

import (
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// The names of logical types other than dates and times.
const (
	JSON            = "io.debezium.data.Json"
	Bits            = "io.debezium.data.Bits"
	VariableDecimal = "io.debezium.data.VariableScaleDecimal"
	Point           = "io.debezium.data.geometry.Point"
	decimal         = "org.apache.kafka.connect.data.Decimal"
)

// Value converts a JSON value for a column of type t. It returns the placeholder, and values of
// unknown types, unchanged. The error is a *problem.Error.
func (s *Schema) Value(t datum.Type, value []byte) ([]byte, error) {
	if s != nil && s.Name == JSON && t.Kind.IsJSON() && string(value) == `"null"` {
		return []byte(rowjson.NullDocument), nil
	}
	return s.Element(t, value)
}

// Element is Value for an element of a list, where the JSON document null becomes NULL.
func (s *Schema) Element(t datum.Type, value []byte) ([]byte, error) {
	switch {
	case s == nil || len(value) == 0 || string(value) == "null" || isPlaceholder(value):
		return value, nil
	case s.Items != nil && s.Items.Name != "" && t.Kind == datum.List:
		return s.Items.list(*t.Elem, value)
	case s.Name == JSON && t.Kind.IsJSON() && value[0] == '"':
		if text := []byte(jsontext.Unquote(value)); json.Valid(text) {
			return text, nil
		}
		return value, nil
	case s.Name == decimal && value[0] == '"' || s.Name == VariableDecimal:
		return s.decimal(value)
	case s.Name == Bits && t.Kind == datum.Text:
		return s.bits(value)
	case s.Name == Point && t.Kind == datum.Text:
		var p struct{ X, Y float64 }
		err := s.decode(value, &p)
		return fmt.Appendf(nil, `"(%s,%s)"`, strconv.FormatFloat(p.X, 'f', -1, 64), strconv.FormatFloat(p.Y, 'f', -1, 64)), err
	}
	return s.time(t.Kind, value)
}

func (s *Schema) decode(value []byte, into any) error {
	if json.Unmarshal(value, into) != nil {
		return problem.New(problem.InvalidValue, "%s is not a valid %s", jsontext.Shortened(value), s.Name)
	}
	return nil
}

// list converts an array whose elements have the schema s.
func (s *Schema) list(t datum.Type, array []byte) ([]byte, error) {
	var elements []json.RawMessage
	if json.Unmarshal(array, &elements) != nil {
		return nil, problem.New(problem.InvalidValue, "%s is not an array", jsontext.Shortened(array))
	}
	out := []byte{'['}
	for i, element := range elements {
		v, err := s.Element(t, element)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, v...)
	}
	return append(out, ']'), nil
}

// decimal converts an unscaled big-endian integer in two's complement.
func (s *Schema) decimal(value []byte) ([]byte, error) {
	if s.Name == decimal {
		value = fmt.Appendf(nil, `{"value":%s,"scale":%s}`, value, s.Parameters["scale"])
	}
	var d struct {
		Scale int16
		Value []byte
	}
	if err := s.decode(value, &d); err != nil {
		return nil, err
	}
	if len(d.Value) == 0 {
		return nil, problem.New(problem.InvalidValue, "the decimal %s has no digits", jsontext.Shortened(value))
	}
	n := new(big.Int).SetBytes(d.Value)
	if d.Value[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(len(d.Value))*8))
	}
	return fmt.Appendf(nil, `"%de%d"`, n, -int(d.Scale)), nil
}

// bits converts a little-endian bit string to binary digits.
func (s *Schema) bits(value []byte) ([]byte, error) {
	var b []byte
	if err := s.decode(value, &b); err != nil {
		return nil, err
	}
	slices.Reverse(b)
	length, err := strconv.ParseUint(s.Parameters["length"], 10, 12)
	if err != nil { // varbit has the largest int32
		length = 0
	}
	return fmt.Appendf(nil, `"%0*b"`, int(length), new(big.Int).SetBytes(b)), nil
}
