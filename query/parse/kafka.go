package parse

import "kalamlog.dev/kalam/internal/sql/expr"

// CreateTopic is CREATE TOPIC [IF NOT EXISTS] Topic [WITH (Options)].
type CreateTopic struct {
	Topic       TableName
	IfNotExists bool
	Options     []Option
}

// ResetOffsets is ALTER CONSUMER GROUP Group RESET TOPIC Topic [PARTITION Partition] TO To [Value].
// The nodes are constants or parameters, and nil if they are omitted.
type ResetOffsets struct {
	Group, Topic, Partition, Value expr.Node

	To string // "earliest", "latest", "offset" or "timestamp"
}

// Decode is DECODE Query.
type Decode struct{ Query Select }

func (CreateTopic) statement()  {}
func (ResetOffsets) statement() {}
func (Decode) statement()       {}

// isAboutKafka reports whether a statement is CREATE TOPIC, DROP TOPIC or ALTER CONSUMER GROUP. ts
// begins after its first word.
func (ts tokens) isAboutKafka(word string) bool {
	return word != "alter" && ts.peek().Is("topic") || word == "alter" && ts.peek().Is("consumer")
}

// topicName reads the name of a table whose default schema is that of topics.
func (n *native) topicName() TableName {
	name := n.tableName()
	if name.Namespace == "" {
		name.Namespace = topicSchema
	}
	return name
}

func (n *native) createTopic() Statement {
	c := CreateTopic{IfNotExists: n.ifNotExists(), Topic: n.topicName()}
	if n.accept("with") {
		c.Options = n.options()
	}
	return n.finish(c)
}

func (n *native) dropTopic() Statement {
	return n.finish(DropTable{Noun: "topic", IfExists: n.ifExists(), Table: n.topicName(), Cascade: n.cascade()})
}

func (n *native) resetOffsets() Statement {
	n.expect("group")
	r := ResetOffsets{Group: n.constantOrParam()}
	n.expect("reset", "topic")
	if r.Topic = n.constantOrParam(); n.accept("partition") {
		r.Partition = n.constantOrParam()
	}
	n.expect("to")
	if r.To = n.tok.Name(); n.accept("offset") || n.accept("timestamp") {
		r.Value = n.constantOrParam()
	} else {
		n.expectOne("earliest", "latest")
	}
	return n.finish(r)
}

func (n *native) decode() Statement {
	if !n.atQuery() {
		return nil
	}
	return Decode{Query: parseSelect(n.rest())}
}
