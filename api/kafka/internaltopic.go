package kafka

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// internalTopics are those in which Kafka's brokers keep what is theirs. Kalam has that in system
// tables. But clients look whether the topics are there, so they are, and empty.
var internalTopics = []string{"__consumer_offsets", "__transaction_state"}

func isInternal(name string) bool { return slices.Contains(internalTopics, name) }

// addInternal adds the internal topics. Their tables are in no catalog, so only administrators see
// them.
func (t *topics) addInternal(origin string) {
	for i, name := range internalTopics {
		table := materializer.NewTopicTable(name, materializer.Topic{Partitions: 1, Config: map[string]string{configCleanup: "compact"}})
		table.ID = materializer.FirstUserTable - log.TableID(i) - 1
		t.add(&topic{name: name, id: newTopicID(origin, table, ""), table: table})
	}
}
