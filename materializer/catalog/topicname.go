package catalog

import (
	"strings"

	"kalamlog.dev/kalam/log"
)

// topicSuffixes are appended to a table's name to form the names of its topics: for its rows, its
// changes, and its rows in each format of the schema registry.
var topicSuffixes = []string{"", ".changes", ".avro", ".protobuf", ".jsonschema"}

// InternalTopics are the names of the topics in which Kafka's brokers keep their own state.
var InternalTopics = []string{"__consumer_offsets", "__transaction_state"}

// TopicNames returns the names under which Kafka clients can access t.
func (t *Table) TopicNames() []string {
	if t.Topic != nil {
		return []string{t.Name}
	}
	var names []string
	for _, suffix := range topicSuffixes {
		names = append(names, t.QualifiedName()+suffix)
		if t.Namespace == DefaultNamespace {
			names = append(names, t.Name+suffix)
		}
	}
	return names
}

// IsTopicOfTable reports whether name is among the TopicNames of a SQL table.
func (c *Catalog) IsTopicOfTable(name string) bool { return c.IsTopicOfOtherTable(name, 0) }

// IsTopicOfOtherTable is like IsTopicOfTable, but ignores the table with the ID except.
func (c *Catalog) IsTopicOfOtherTable(name string, except log.TableID) bool {
	for _, suffix := range topicSuffixes {
		qualified, ok := strings.CutSuffix(name, suffix)
		namespace, table, dotted := strings.Cut(qualified, ".")
		if !dotted {
			namespace, table = DefaultNamespace, qualified
		}
		t := c.tables.named(namespace, table)
		if ok && t != nil && t.ID != except && t.IsVisible() && t.Topic == nil && namespace != SystemNamespace {
			return true
		}
	}
	return false
}

// TopicNamed returns the topic that a Kafka client has created with the given name, or nil.
func (c *Catalog) TopicNamed(name string) *Table {
	if t := c.tables.named(TopicNamespace, name); t != nil && t.Topic != nil {
		return t
	}
	return nil
}

// HasDeadLetters reports whether records for t can go to its dead-letter topic. The commit of a Kafka
// transaction uses that topic even without the table option.
func (c *Catalog) HasDeadLetters(t *Table) bool {
	return t.Options.DeadLetters || c.StagingOf(t) != nil
}

// DeadLetterTopic returns the name of the topic that receives the invalid records of t.
func (t *Table) DeadLetterTopic() string { return t.QualifiedName() + deadLetterSuffix }

const deadLetterSuffix = ".dead_letters"

// SourceOfDeadLetters returns the table whose invalid records go to the topic t, or nil.
func (c *Catalog) SourceOfDeadLetters(t *Table) *Table {
	qualified, ok := strings.CutSuffix(t.Name, deadLetterSuffix)
	if !ok || t.Namespace != TopicNamespace {
		return nil
	}
	namespace, name, _ := strings.Cut(qualified, ".")
	return c.tables.named(namespace, name)
}
