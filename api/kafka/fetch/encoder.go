package fetch

import (
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/materializer/row"
)

// recordEncoder turns changes into a record's key and value, in buffers that it reuses. Not safe
// for concurrent use.
type recordEncoder struct {
	key, value []byte
	headers    [1]recordbatch.RecordHeader
	writer     *schemaregistry.RecordWriter // of topics in a format of the schema registry, see useSchemas
}

// encode returns the key and value of a record, each nil for null and valid until the next call.
func (e *recordEncoder) encode(t *topic.Topic, c *row.Change) (key, value []byte, err error) {
	if t.Format != "" {
		return e.encodeAs(t, c)
	}
	if e.key, err = t.Rows.AppendKey(e.key[:0], c.Key); err != nil {
		return nil, nil, err
	}
	switch {
	case t.Changes:
		e.value, err = t.Rows.AppendEnvelope(e.value[:0], c)
	case c.New == nil:
		return present(e.key), nil, nil
	default:
		e.value, err = t.Rows.AppendRow(e.value[:0], c.New)
	}
	return present(e.key), e.value, err
}

// useSchemas prepares the encoder for a topic. The first use of a version of a table's columns gives
// their schemas ids, which is a write.
func (s *Service) useSchemas(e *recordEncoder, t *topic.Topic) (err error) {
	e.writer = nil
	if t.Format == "" {
		return nil
	}
	e.writer, err = s.o.Schemas.Writer(s.ctx, t.Table, t.Format)
	return err
}

// encodeAs is encode for a topic in a format of the schema registry.
func (e *recordEncoder) encodeAs(t *topic.Topic, c *row.Change) (key, value []byte, err error) {
	if e.key, err = e.writer.AppendKey(e.key[:0], c.Key); err != nil || c.New == nil {
		return present(e.key), nil, err
	}
	row, err := t.Table.DecodeRow(c.New)
	if err != nil {
		return nil, nil, err
	}
	e.value = e.writer.AppendValue(e.value[:0], row)
	return present(e.key), e.value, nil
}

// present is b, or nil if it is empty: no key or value in JSON is.
func present(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return b
}
