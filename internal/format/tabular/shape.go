package tabular

import (
	"bytes"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

// Shape makes rows of events that know nothing of the columns of a table.
type Shape struct {
	Into   string  // the column that takes the whole event; "": none does
	Paths  []Path  // columns that take parts of it
	Values []Value // columns that are the same for all rows
}

// Path is a column, and where in an event its value is, such as data.object.id or items.0.sku. If an
// event has nothing there the column gets its default.
type Path struct{ Column, Path string }

// Value is a column with its value.
type Value struct{ Column, Text string }

// shaped gives the rows of another reader their shape.
type shaped struct {
	Reader
	shape   *Shape
	row     []byte
	invalid []byte // the event that Next has just refused, which Reader has let through
}

// Shaped returns a reader of the same rows in the shape s.
func Shaped(r Reader, s *Shape) Reader {
	if s.Into == "" && len(s.Paths) == 0 && len(s.Values) == 0 {
		return r
	}
	return &shaped{Reader: r, shape: s}
}

// Next implements Reader.
func (s *shaped) Next() ([]byte, error) {
	event, err := s.Reader.Next()
	s.invalid = nil
	if err != nil {
		return nil, err
	}
	if !jsonscan.Valid(string(event)) {
		s.invalid = event
		return nil, problem.New(problem.BadJSON, "it is not valid JSON").WithPrefix(RowPrefix(s.Rows()))
	}
	s.row = s.shape.append(s.row[:0], event)
	return s.row, nil
}

// Rejected implements Reader.
func (s *shaped) Rejected() (text []byte, ok bool) {
	if s.invalid != nil {
		return s.invalid, true
	}
	return s.Reader.Rejected()
}

func (s *Shape) append(dst, event []byte) []byte {
	dst = append(dst, '{')
	member := func(name string, value []byte) {
		if len(dst) > 1 {
			dst = append(dst, ',')
		}
		dst = append(append(jsontext.AppendString(dst, []byte(name)), ':'), value...)
	}
	if s.Into != "" {
		member(s.Into, event)
	}
	for _, p := range s.Paths {
		if v := gjson.GetBytes(event, p.Path); v.Exists() {
			member(p.Column, []byte(v.Raw))
		}
	}
	for _, v := range s.Values {
		member(v.Column, jsontext.AppendString(nil, []byte(v.Text)))
	}
	if s.Into == "" && len(s.Paths) == 0 { // the event's own members are columns too
		if members := event[1 : len(event)-1]; len(bytes.TrimSpace(members)) > 0 {
			dst = append(append(dst, ','), members...)
		}
	}
	return append(dst, '}')
}
