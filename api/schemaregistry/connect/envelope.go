package connect

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/row"
)

// The members of a change envelope.
const (
	Before = "before"
	After  = "after"
	Op     = "op"
	Source = "source"
)

var envelopeMembers = []string{Before, After, Op, Source, "transaction", "ts_ms", "ts_us", "ts_ns"}

// HoldsRow reports whether a member of an envelope contains a row.
func HoldsRow(member string) bool { return member == Before || member == After }

// IsEnvelope reports whether an object with the given members is a change envelope. An object that
// could be a row of the table is not.
func IsEnvelope(columns *row.Schema, members []string) bool {
	if !slices.Contains(members, Op) || !slices.ContainsFunc(members, HoldsRow) {
		return false
	}
	if !slices.ContainsFunc(columns.Columns, func(c row.Column) bool { return HoldsRow(c.Name) }) {
		return true
	}
	isRow := true
	for _, name := range members {
		if !slices.Contains(envelopeMembers, name) {
			return false
		}
		_, isColumn := columns.Column(name)
		isRow = isRow && isColumn
	}
	return !isRow && slices.Contains(members, Source)
}

// Envelope converts the rows of a change envelope.
func (s *Schema) Envelope(columns *row.Schema, envelope []byte) ([]byte, error) {
	return mapMembers(envelope, func(name string, value []byte) ([]byte, error) {
		if !HoldsRow(name) {
			return value, nil
		}
		return s.Member(name).Row(columns, value)
	})
}

// ImpliedSchema returns the part of Debezium's schema for a row that follows from the columns:
// Debezium sends JSON documents as strings, and a string for a date or time is in ISO 8601 format.
func ImpliedSchema(columns *row.Schema) *Schema {
	s := new(Schema)
	for _, c := range columns.Columns {
		field := Schema{Field: c.Name, Name: impliedName(c.Type.Kind)}
		if c.Type.Kind == datum.List {
			field.Items = &Schema{Name: impliedName(c.Type.Elem.Kind)}
		}
		s.Fields = append(s.Fields, field)
	}
	return s
}

func impliedName(k datum.Kind) string {
	switch {
	case k.IsJSON():
		return JSON
	case IsTemporal(k):
		return timePrefix
	}
	return ""
}
