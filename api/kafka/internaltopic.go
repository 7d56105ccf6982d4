package kafka

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

func isInternal(name string) bool { return slices.Contains(catalog.InternalTopics, name) }

// addInternal adds Kafka's internal topics. Kalam keeps that state in system tables, but clients look
// for the topics, so they exist and are empty. Their tables are in no catalog, so only administrators
// see them.
func (t *topics) addInternal(origin string) {
	for i, name := range catalog.InternalTopics {
		table := catalog.NewTopicTable(name, catalog.Topic{Partitions: 1, Config: map[string]string{configCleanup: "compact"}})
		table.ID = catalog.FirstUserTable - log.TableID(i) - 1
		t.add(&topic{name: name, id: newTopicID(origin, table, ""), table: table})
	}
}
