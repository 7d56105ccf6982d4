package tableschema

import (
	"slices"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Encoder writes rows, or keys, of one version of a table's columns. Immutable, and safe for
// concurrent use.
type Encoder struct {
	Type schema.Type
	Text string // the schema
	body []byte // what precedes each row
	rows rowWriter
}

// rowWriter appends one row.
type rowWriter func(dst []byte, row datum.Row) []byte

// field is a column as the formats see it.
type field struct {
	row.Column
	name  string // in Avro and Protobuf, whose names have fewer letters
	place int    // in the row
}

// renamed reports whether the schema has to say which column is meant.
func (f *field) renamed() bool { return f.name != f.Name }

// OfRows returns the encoder of the rows of a table in the version s, without hidden columns.
func OfRows(t *catalog.Table, s *row.Schema, as schema.Type) *Encoder {
	var fields []field
	for i, c := range s.Columns {
		if !c.Hidden {
			c.NotNull = alwaysSet(t, s, &c)
			fields = append(fields, field{Column: c, place: i})
		}
	}
	return newEncoder(record{t.Namespace, t.Name, named(fields)}, as)
}

// alwaysSet reports whether a column is null in no row, not even in those from before the version s,
// which a topic still has.
func alwaysSet(t *catalog.Table, s *row.Schema, c *row.Column) bool {
	added := true
	for _, v := range t.Versions {
		if v.Version > s.Version {
			break
		}
		i := slices.IndexFunc(v.Columns, func(o row.Column) bool { return o.ID == c.ID })
		switch {
		case i >= 0 && !v.Columns[i].NotNull:
			return false
		case i >= 0 && added && v.Version > 1 && (v.Columns[i].Default == nil || v.Columns[i].Default.Func != ""):
			return false // older rows have nothing there
		}
		added = i < 0
	}
	return c.NotNull
}

// OfKeys returns the encoder of the keys of a table in the version s. A row of it has the key's
// columns alone. nil if the table has no key.
func OfKeys(t *catalog.Table, s *row.Schema, as schema.Type) *Encoder {
	if len(s.Key) == 0 {
		return nil
	}
	fields := make([]field, len(s.Key))
	for i, c := range s.Key {
		fields[i] = field{Column: s.Columns[c], place: i}
		fields[i].NotNull, fields[i].Default = fields[i].NotNull || !t.IsMaterialized(), nil
	}
	return newEncoder(record{t.Namespace, t.Name + "_key", named(fields)}, as)
}

// record is what a row or a key is called, and has.
type record struct {
	namespace, name string
	fields          []field
}

func newEncoder(r record, as schema.Type) *Encoder {
	e := &Encoder{Type: as}
	switch as {
	case schema.Avro:
		e.Text, e.rows = avroText(r), avroWriter(r.fields)
	case schema.Protobuf:
		e.body = []byte{0} // the first message of the file
		e.Text, e.rows = protobufText(r), protobufWriter(r.fields)
	case schema.JSON:
		e.Text, e.rows = jsonText(r), jsonWriter(r.fields)
	}
	return e
}

// Append appends a row as it follows the header of a payload.
func (e *Encoder) Append(dst []byte, row datum.Row) []byte {
	return e.rows(append(dst, e.body...), row)
}
