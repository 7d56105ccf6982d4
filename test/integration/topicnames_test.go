package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	kafkascript "kalamlog.dev/kalam/api/kafka/script"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/materializer/catalog"
)

// script runs raw Kafka requests; see the package script.
func (s *served) script(format string, args ...any) {
	s.t.Helper()
	broker := kafkascript.Broker{Name: "kalam", Address: s.kafka}
	if err := kafkascript.Run(s.t.Context(), broker, fmt.Sprintf(format, args...)); err != nil {
		s.t.Fatal(err)
	}
}

func TestTopicDoesNotHideTable(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	const autoCreate = "Metadata v12 AllowAutoTopicCreation=true Topic=%s"
	for _, topic := range []string{"shop.items", "shop.log.changes", "shop.typed.avro", "plain"} {
		s.script(autoCreate+"\nProduce v9 Topic=%[1]s Records={Values=a}", topic)
	}
	s.script("topic shop.explicit 1")
	for _, topic := range []string{"shop.awaited", "shop.awaited.changes", "short", "short.changes", "shop.copy"} {
		s.script(autoCreate, topic)
	}
	s.sql(`CREATE SCHEMA shop; CREATE TABLE shop.source (id BIGINT PRIMARY KEY); CREATE TABLE source (id BIGINT PRIMARY KEY)`)

	for _, table := range []string{"shop.items", "shop.log", "shop.typed", "shop.explicit", "plain"} {
		dot := strings.Index(table, ".") + 1
		for _, statement := range []string{
			"CREATE TABLE IF NOT EXISTS " + table + " (id BIGINT PRIMARY KEY)",
			"CREATE TABLE " + table + " (PRIMARY KEY (id)) AS SELECT id FROM source",
			"ALTER TABLE " + table[:dot] + "source RENAME TO " + table[dot:],
		} {
			s.want(s.statement(statement), "its records would not reach table")
		}
	}
	s.want(s.statement(`ALTER TABLE kafka.plain RENAME TO "shop.source"`), "it is a topic of a table")

	// The hint works, and topics that consumers have only asked for give up their names.
	s.sql(`DROP TABLE kafka."shop.items"; CREATE TABLE shop.items (id BIGINT PRIMARY KEY) WITH (partitions = 1)`)
	s.sql(`CREATE TABLE shop.awaited (id BIGINT PRIMARY KEY) WITH (partitions = 1)`)
	s.sql(`CREATE TABLE long (id BIGINT PRIMARY KEY) WITH (partitions = 1); ALTER TABLE long RENAME TO short`)
	s.sql(`CREATE TABLE shop.copy (PRIMARY KEY (id)) WITH (partitions = 1) AS SELECT id FROM source`)
	s.want(s.statement(`INSERT INTO kafka."shop.awaited" (value) VALUES ('late')`), "does not exist")
	for _, table := range []string{"shop.items", "shop.awaited", "short", "shop.copy"} {
		s.script(`Produce v9 Topic=%s Records={Values="{\"id\":7}"}
Fetch v12 Topic=%[1]s.changes Partition=0 -> Keys=7`, table)
		s.want(s.cell("SELECT id FROM "+table), "7")
	}
}

func TestTablesDoNotShareTopicNames(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	const columns = " (id BIGINT PRIMARY KEY) WITH (partitions = 1);"
	s.sql("CREATE SCHEMA audit; CREATE SCHEMA log; CREATE TABLE audit" + columns + "CREATE TABLE log.avro" + columns +
		"CREATE TABLE audit.other" + columns)
	for _, statement := range []string{
		"CREATE TABLE audit.changes" + columns, "CREATE TABLE log" + columns,
		"ALTER TABLE audit.other RENAME TO protobuf", "ALTER TABLE audit RENAME TO log",
	} {
		s.want(s.statement(statement), "would share the Kafka topic")
	}

	s.script("Metadata v12 AllowAutoTopicCreation=true Topic=viewed")
	s.sql("CREATE VIEW v AS SELECT value FROM kafka.viewed")
	s.want(s.statement("CREATE TABLE viewed"+columns), "its records would not reach table")
}

func TestTopicNamesIncludeEveryFormat(t *testing.T) {
	names := (&catalog.Table{Namespace: "a", Name: "b"}).TopicNames()
	for _, as := range schema.Types() {
		if name := "a.b" + schemaregistry.TopicSuffix(as); !slices.Contains(names, name) {
			t.Errorf("%s is not among %q", name, names)
		}
	}
}
