package schemaregistry

import (
	"strings"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/api/schemaregistry/tableschema"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// subject is a name under which schemas are registered. Those of a topic's values and keys are named
// after it, as the clients' serializers do.
type subject struct {
	name  string         // under which its versions are stored
	topic *catalog.Table // that has its topic: who may use one may use the other; nil if there is none
	table *catalog.Table // the same if the subject describes its rows or keys, and not what producers like
	keys  bool
	as    schema.Type // of the table's schemas
}

const (
	valueSuffix = "-value"
	keySuffix   = "-key"
)

// formatSuffixes end the names of the topics that have a table's rows in a format.
var formatSuffixes = map[schema.Type]string{schema.Avro: ".avro", schema.Protobuf: ".protobuf", schema.JSON: ".jsonschema"}

// TopicSuffix returns what a table's name is followed by in the name of the topic that has its rows
// in a format.
func TopicSuffix(as schema.Type) string { return formatSuffixes[as] }

// subjectOf finds out what a name stands for. A topic's schema that is Avro, the oldest format, has
// the topic's plain name, and that of its format too.
func subjectOf(c *catalog.Catalog, name string) subject {
	topic, keys := strings.CutSuffix(name, keySuffix)
	if !keys {
		var values bool
		if topic, values = strings.CutSuffix(name, valueSuffix); !values {
			return subject{name: name}
		}
	}
	if t := tableOf(c, topic); t != nil && t.Topic != nil {
		return subject{name: name, topic: t}
	} else if t != nil {
		return subjectOfTable(t, keys, schema.Avro)
	}
	for as, suffix := range formatSuffixes {
		if of, ok := strings.CutSuffix(topic, suffix); ok {
			if t := tableOf(c, of); t != nil && t.Topic == nil {
				return subjectOfTable(t, keys, as)
			}
		}
	}
	return subject{name: name}
}

func subjectOfTable(t *catalog.Table, keys bool, as schema.Type) subject {
	s := subject{name: t.QualifiedName(), topic: t, table: t, keys: keys, as: as}
	if as != schema.Avro {
		s.name += formatSuffixes[as]
	}
	if keys {
		s.name += keySuffix
	} else {
		s.name += valueSuffix
	}
	return s
}

// subjectsOfTable returns the subjects that a table has by itself.
func subjectsOfTable(t *catalog.Table) (all []subject) {
	if t.Topic != nil {
		return nil
	}
	for _, as := range schema.Types() {
		all = append(all, subjectOfTable(t, false, as))
		if len(t.Schema().Key) > 0 {
			all = append(all, subjectOfTable(t, true, as))
		}
	}
	return all
}

// tableOf returns the table that a topic shows, or that has the records of one that a Kafka client has
// made, nil if there is none. Names may contain dots; of two
// tables the older one has the topic.
func tableOf(c *catalog.Catalog, topic string) (found *catalog.Table) {
	look := func(namespace, name string) {
		if !c.HasTable(namespace, name) { // looking for what is missing takes longer
			return
		}
		t, err := c.Table(namespace, name)
		if err == nil && t.ID >= catalog.FirstUserTable && (found == nil || t.ID < found.ID) {
			found = t
		}
	}
	for i, letter := range topic {
		if letter == '.' {
			look(topic[:i], topic[i+1:])
		}
	}
	look(catalog.TopicNamespace, topic)
	if found == nil {
		look(catalog.DefaultNamespace, topic)
	}
	return found
}

// encoder returns what writes the rows or keys of a version of the table's columns, nil if they have
// no schema.
func (s *subject) encoder(columns *row.Schema) *tableschema.Encoder {
	if s.keys {
		return tableschema.OfKeys(s.table, columns, s.as)
	}
	return tableschema.OfRows(s.table, columns, s.as)
}

// made returns the version of the subject that was made of the table's columns as they were in a
// version of theirs, nil if there is none.
func (p *registryView) made(subject string, of log.TableID, columns uint32) (newest *version) {
	for _, v := range p.subjects[subject] {
		if v.table == of && of != 0 && v.columns <= columns {
			newest = v
		}
	}
	return newest
}
