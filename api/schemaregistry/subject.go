package schemaregistry

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/api/schemaregistry/payload"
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

// misfit says why rows in a producer's schema could not be written into the table, "" if they can.
// Whether the values are right is known when they come.
func (s *subject) misfit(in *schema.Schema) string {
	if s.keys {
		return "" // the row has the key too
	}
	fault := "its payloads are no objects"
	lists, open := payload.Names(in)
	for _, names := range lists {
		if fault = s.misfitOf(names, open); fault == "" {
			return ""
		}
	}
	return fault
}

func (s *subject) misfitOf(names []string, open bool) string {
	table := s.table.Schema()
	if connect.IsEnvelope(table, names) {
		return "" // an envelope, whose rows are checked when they arrive
	}
	columns := table.Columns
	for _, name := range names {
		found := false
		for i := range columns {
			found = found || !columns[i].Hidden && strings.EqualFold(columns[i].Name, name)
		}
		if !found {
			return "it has no column " + strconv.Quote(name)
		}
	}
	for i := range columns {
		c := &columns[i]
		// The record's key can supply the primary key.
		needed := !open && c.NotNull && c.Default == nil && c.Generated == nil && !c.Hidden && !slices.Contains(table.Key, i)
		if needed && !slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(c.Name, name) }) {
			return "the column " + strconv.Quote(c.Name) + " needs a value"
		}
	}
	return ""
}

// makeVersions registers those versions of a table's columns that its subjects lack. Nobody needs
// them before they are asked for, so this is done then, by the node that is asked: a table costs
// nothing that no client of the registry uses.
func (r *Registry) makeVersions(ctx context.Context, subjects ...subject) error {
	for _, s := range subjects {
		if s.table == nil {
			continue
		}
		if made, ok := r.made.Load(s.name); ok && made == s.table {
			continue
		}
		if err := r.change(ctx, func(e *edit) error { return e.missingVersions(s) }); err != nil {
			return fmt.Errorf("register the schemas of %s: %w", s.table.QualifiedName(), err)
		}
		r.made.Store(s.name, s.table)
	}
	return nil
}

func (e *edit) missingVersions(s subject) error {
	newest := e.made(s.name, s.table.ID, s.table.Schema().Version)
	var last *entry
	if newest != nil {
		last = e.entries[newest.schema]
	}
	for _, columns := range s.table.Versions {
		if newest != nil && columns.Version <= newest.columns {
			continue
		}
		encoder := s.encoder(columns)
		if encoder == nil {
			return noSubject(s.name)
		}
		c, err := e.parse(s.name, &definition{Schema: encoder.Text, SchemaType: string(encoder.Type)})
		if err != nil {
			return err
		}
		kept, err := e.keep(c.entry)
		if err != nil {
			return err
		}
		if last != nil && kept.key == last.key {
			continue // the change of the table does not show here
		}
		e.addVersion(s, &version{subject: s.name, number: e.nextVersion(s.name), schema: kept.id, table: s.table.ID, columns: columns.Version})
		last = kept
	}
	return nil
}
