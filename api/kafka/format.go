package kafka

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/api/kafka/rowrecord"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Schemas knows the schemas of tables, and writes and reads records with them:
// *schemaregistry.Registry.
type Schemas interface {
	DecodeVisible(ctx context.Context, value []byte) ([]byte, error)
	rowrecord.Payloads
	Writer(ctx context.Context, t *catalog.Table, as schema.Type) (*schemaregistry.RecordWriter, error)
}

// addFormats adds the topics that have a table's rows in the formats of the schema registry. It
// comes after addRows and addChanges, whose names go before.
func (t *topics) addFormats(m *catalog.Table, origin string) {
	if m.Topic != nil {
		return
	}
	rows, _ := t.tables.Get(m.ID)
	for _, as := range schema.Types() {
		suffix := schemaregistry.TopicSuffix(as)
		t.add(&topic{name: m.QualifiedName() + suffix, id: newTopicID(origin, m, suffix), table: m, rows: rows.rows, as: as})
	}
}

// withoutSuffix returns the name of a table's topic without what tells it from the others of the table.
func withoutSuffix(name string) string {
	if table, ok := strings.CutSuffix(name, changesSuffix); ok {
		return table
	}
	for _, as := range schema.Types() {
		if table, ok := strings.CutSuffix(name, schemaregistry.TopicSuffix(as)); ok {
			return table
		}
	}
	return name
}

// listed returns the topics that a client gets who asks for all. A table's rows in other formats are
// found by their names alone: whoever copies all topics would have each row several times.
func (t *topics) listed() []*topic {
	return slices.DeleteFunc(t.byName.Values(), func(t *topic) bool { return t.as != "" })
}

// useSchemas prepares the encoder for a topic. The first use of a version of a table's columns gives
// their schemas ids, which is a write.
func (s *Server) useSchemas(e *recordEncoder, t *topic) (err error) {
	e.writer = nil
	if t.as == "" {
		return nil
	}
	e.writer, err = s.o.Schemas.Writer(s.ctx, t.table, t.as)
	return err
}

// encodeAs is encode for a topic in a format of the schema registry.
func (e *recordEncoder) encodeAs(t *topic, c *row.Change) (key, value []byte, err error) {
	if e.key, err = e.writer.AppendKey(e.key[:0], c.Key); err != nil || c.New == nil {
		return present(e.key), nil, err
	}
	row, err := t.table.DecodeRow(c.New)
	if err != nil {
		return nil, nil, err
	}
	e.value = e.writer.AppendValue(e.value[:0], row)
	return present(e.key), e.value, nil
}
