package kafka

import (
	"fmt"
	"strconv"

	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// rowShape is what is the same for every row of a table written as JSON. Immutable.
type rowShape struct {
	table   *catalog.Table
	schema  *row.Schema
	group   log.GroupID // that the table lives in
	source  []byte      // the JSON of the table's name
	objects *row.Objects
}

func newRowShape(t *catalog.Table, group log.GroupID) *rowShape {
	return &rowShape{
		table: t, schema: t.Schema(), group: group,
		source: expr.AppendJSONString(nil, t.QualifiedName()), objects: catalog.NewRowObjects(t),
	}
}

// appendRow appends an encoded row as a JSON object of the visible columns, null if there is no
// row.
func (s *rowShape) appendRow(dst, raw []byte) ([]byte, error) {
	if raw == nil {
		return append(dst, "null"...), nil
	}
	return s.objects.Append(dst, raw)
}

// appendKey appends an encoded key: one column as its JSON value, several as an array. Nothing is
// appended for a stream's row without key.
func (s *rowShape) appendKey(dst, key []byte) ([]byte, error) {
	if len(key) == 0 {
		return dst, nil
	}
	var buffer [2]expr.Value
	values, err := row.DecodeKeyInto(buffer[:], s.schema, key)
	if err != nil {
		return dst, fmt.Errorf("decode key of %s: %w", s.table.QualifiedName(), err)
	}
	if len(values) == 1 {
		return expr.AppendJSON(dst, values[0]), nil
	}
	dst = append(dst, '[')
	for i, v := range values {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = expr.AppendJSON(dst, v)
	}
	return append(dst, ']'), nil
}

// appendEnvelope appends the whole change, as the topic of changes carries it.
func (s *rowShape) appendEnvelope(dst []byte, c *row.Change) ([]byte, error) {
	dst, err := s.appendRow(append(dst, `{"before":`...), c.Old)
	if err != nil {
		return dst, err
	}
	if dst, err = s.appendRow(append(dst, `,"after":`...), c.New); err != nil {
		return dst, err
	}
	dst = append(append(dst, `,"op":"`...), opLetter(c.Op))
	dst = append(append(dst, `","source":{"table":`...), s.source...)
	dst = strconv.AppendUint(append(dst, `,"partition":`...), uint64(c.Partition.ID), 10)
	dst = strconv.AppendUint(append(dst, `,"offset":`...), uint64(c.Offset), 10)
	if c.Index == 0 { // data files do not record it
		dst = append(dst, `,"position":null`...)
	} else {
		dst = append(append(dst, `,"position":"`...), log.PositionOf(log.Part{Group: s.group, Index: c.Index}).String()...)
		dst = append(dst, '"')
	}
	dst = strconv.AppendUint(append(dst, `,"schema_version":`...), uint64(c.Schema), 10)
	dst = strconv.AppendInt(append(dst, `},"ts_us":`...), c.Timestamp, 10)
	return append(dst, '}'), nil
}

// opLetter is the envelope's name for an operation.
func opLetter(op row.ChangeOp) byte {
	switch op {
	case row.Inserted:
		return 'c'
	case row.Deleted:
		return 'd'
	case row.Updated:
	}
	return 'u'
}

// recordEncoder turns changes into a record's key and value, in buffers that it reuses. Not safe
// for concurrent use.
type recordEncoder struct {
	key, value []byte
	writer     *schemaregistry.RecordWriter // of topics in a format of the schema registry, see useSchemas
}

// encode returns the key and value of a record, each nil for null and valid until the next call.
func (e *recordEncoder) encode(t *topic, c *row.Change) (key, value []byte, err error) {
	if t.as != "" {
		return e.encodeAs(t, c)
	}
	if e.key, err = t.rows.appendKey(e.key[:0], c.Key); err != nil {
		return nil, nil, err
	}
	switch {
	case t.changes:
		e.value, err = t.rows.appendEnvelope(e.value[:0], c)
	case c.New == nil:
		return present(e.key), nil, nil
	default:
		e.value, err = t.rows.objects.Append(e.value[:0], c.New)
	}
	return present(e.key), e.value, err
}

// present is b, or nil if it is empty: no key or value in JSON is.
func present(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return b
}
