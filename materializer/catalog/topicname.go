package catalog

import (
	"strconv"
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

// TopicSet relates the names of Kafka topics to the tables of a catalog.
type TopicSet struct{ catalog *Catalog }

// Topics returns the topics of c.
func (c *Catalog) Topics() TopicSet { return TopicSet{c} }

// IsTopicOfTable reports whether name is among the TopicNames of a SQL table.
func (topics TopicSet) IsTopicOfTable(name string) bool {
	return topics.IsTopicOfOtherTable(name, 0)
}

// IsTopicOfOtherTable is like IsTopicOfTable, but ignores the table with the ID except.
func (topics TopicSet) IsTopicOfOtherTable(name string, except log.TableID) bool {
	for _, suffix := range topicSuffixes {
		qualified, ok := strings.CutSuffix(name, suffix)
		namespace, table, dotted := strings.Cut(qualified, ".")
		if !dotted {
			namespace, table = DefaultNamespace, qualified
		}
		t := topics.catalog.tables.named(namespace, table)
		if ok && t != nil && t.ID != except && t.IsVisible() && t.Topic == nil && namespace != SystemNamespace {
			return true
		}
	}
	return false
}

// TopicNamed returns the topic that a Kafka client has created with the given name, or nil.
func (topics TopicSet) TopicNamed(name string) *Table {
	if t := topics.catalog.tables.named(TopicNamespace, name); t != nil && t.Topic != nil {
		return t
	}
	return nil
}

// HasDeadLetters reports whether records for t can go to its dead-letter topic. The commit of a Kafka
// transaction uses that topic even without the table option.
func (topics TopicSet) HasDeadLetters(t *Table) bool {
	return t.Options.DeadLetters || topics.StagingOf(t) != nil
}

// DeadLetterTopic returns the name of the topic that receives the invalid records of t.
func (t *Table) DeadLetterTopic() string { return t.QualifiedName() + deadLetterSuffix }

// SpareDeadLetterTopic returns the nth name, from 1, that a commit tries if DeadLetterTopic is taken.
func (t *Table) SpareDeadLetterTopic(n int) string {
	return t.DeadLetterTopic() + spareSuffix + strconv.Itoa(n)
}

const (
	deadLetterSuffix = ".dead_letters"
	spareSuffix      = ".spare"
)

// DeadLetterTopicsOf returns the topics that have the name DeadLetterTopic of t, or a spare one.
func (topics TopicSet) DeadLetterTopicsOf(t *Table) (all []*Table) {
	prefix := TopicNamespace + "\x00" + t.DeadLetterTopic()
	topics.catalog.tables.byName.Ascend(prefix, func(key string, topic *Table) bool {
		if source, ok := cutDeadLetters(topic); ok && source == t.QualifiedName() {
			all = append(all, topic)
		}
		return strings.HasPrefix(key, prefix)
	})
	return all
}

// cutDeadLetters returns the qualified name of the table for whose dead letters t is named.
func cutDeadLetters(t *Table) (source string, ok bool) {
	if t.Namespace != TopicNamespace {
		return "", false
	}
	if name, spare := strings.CutSuffix(strings.TrimRight(t.Name, "0123456789"), spareSuffix); spare {
		return strings.CutSuffix(name, deadLetterSuffix)
	}
	return strings.CutSuffix(t.Name, deadLetterSuffix)
}

// SourceOfDeadLetters returns the table whose invalid records go to the topic t, or nil.
func (topics TopicSet) SourceOfDeadLetters(t *Table) *Table {
	qualified, ok := cutDeadLetters(t)
	if !ok {
		return nil
	}
	namespace, name, _ := strings.Cut(qualified, ".")
	return topics.catalog.tables.named(namespace, name)
}
