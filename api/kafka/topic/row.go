package topic

import (
	"fmt"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// RowShape encodes the rows of one version of a table as JSON. It is immutable.
type RowShape struct {
	table   *catalog.Table
	schema  *row.Schema // of the keys
	group   log.GroupID // that the table lives in
	source  []byte      // the JSON of the table's name
	objects *row.Objects
}

func newRowShape(t *catalog.Table, group log.GroupID) *RowShape {
	return &RowShape{
		table: t, schema: t.Schema(), group: group,
		source: jsonscan.AppendString(nil, t.QualifiedName()), objects: catalog.NewRowObjects(t),
	}
}

// Group returns the Raft group of the table.
func (s *RowShape) Group() log.GroupID { return s.group }

// AppendRow appends an encoded row as a JSON object of the visible columns, null if there is no
// row.
func (s *RowShape) AppendRow(dst, raw []byte) ([]byte, error) {
	if raw == nil {
		return append(dst, "null"...), nil
	}
	return s.objects.Append(dst, raw)
}

// AppendKey appends an encoded key: one column as its JSON value, several as an array. Nothing is
// appended for a stream's row without key.
func (s *RowShape) AppendKey(dst, key []byte) ([]byte, error) {
	if len(key) == 0 {
		return dst, nil
	}
	if n, ok := row.IntegerKey(s.schema, key); ok {
		return numeric.AppendInt(dst, n), nil
	}
	var buffer [2]datum.Value
	values, err := row.DecodeKeyInto(buffer[:], s.schema, key)
	if err != nil {
		return dst, fmt.Errorf("decode key of %s: %w", s.table.QualifiedName(), err)
	}
	if len(values) == 1 {
		return datum.AppendJSON(dst, values[0]), nil
	}
	dst = append(dst, '[')
	for i, v := range values {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = datum.AppendJSON(dst, v)
	}
	return append(dst, ']'), nil
}

// AppendEnvelope appends the whole change, as the topic of changes carries it.
func (s *RowShape) AppendEnvelope(dst []byte, c *row.Change) ([]byte, error) {
	dst, err := s.AppendRow(append(dst, `{"before":`...), c.Old)
	if err != nil {
		return dst, err
	}
	if dst, err = s.AppendRow(append(dst, `,"after":`...), c.New); err != nil {
		return dst, err
	}
	dst = append(append(dst, `,"op":"`...), opLetter(c.Op))
	dst = append(append(dst, `","source":{"table":`...), s.source...)
	dst = strconv.AppendUint(append(dst, `,"partition":`...), uint64(c.Partition.ID), 10)
	dst = strconv.AppendInt(append(dst, `,"offset":`...), int64(c.Offset), 10)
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
