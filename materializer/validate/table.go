// Package validate has the rules that definitions must satisfy. Package ddl checks them when it plans a
// statement, and package catalogstore again during apply. A rule must therefore be deterministic, and
// must accept every definition that an earlier release has accepted.
package validate

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Table checks a definition and marks the columns of the primary key NOT NULL. The error is a
// *problem.Error, usually InvalidDefinition. It must be called before the definition is shared.
func Table(t *catalog.Table) error {
	if err := Name("schema", t.Namespace); err != nil {
		return err
	}
	if t.Topic != nil {
		if err := checkTopic(t); err != nil {
			return err
		}
	} else if err := Name("table", t.Name); err != nil && t.FilledBy == 0 {
		return err
	}
	switch t.Kind {
	case catalog.Shared, catalog.User, catalog.Stream, catalog.Events:
	default:
		return invalid("unknown table type %q", string(t.Kind)).WithHint("the types are shared, user, stream and events")
	}
	if t.Partitions < 1 || t.Partitions > catalog.MaxPartitions {
		return invalid("partitions = %d: it must lie between 1 and %d", t.Partitions, catalog.MaxPartitions)
	}
	if len(t.Versions) == 0 {
		return invalid("a table without columns")
	}
	for i, s := range t.Versions {
		if s == nil || s.Version != uint32(i+1) {
			return invalid("schema version %d is missing", i+1)
		}
		if err := cmp.Or(checkSchema(t, s), checkConversion(t.Versions[:i+1])); err != nil {
			return err
		}
		if i > 0 {
			if err := checkEvolution(t, t.Versions[i-1], s); err != nil {
				return err
			}
		}
	}
	if t.Kind == catalog.Events {
		if err := checkEvents(t); err != nil {
			return err
		}
	}
	if err := cmp.Or(checkConditions(t), checkGenerated(t)); err != nil {
		return err
	}
	if err := cmp.Or(checkIndexes(t), checkKeys(t)); err != nil {
		return err
	}
	return cmp.Or(checkEviction(t), checkOptions(t))
}

func invalid(format string, args ...any) *problem.Error {
	return problem.New(problem.InvalidDefinition, format, args...)
}

func checkSchema(t *catalog.Table, s *row.Schema) error {
	if len(s.Columns) == 0 {
		return invalid("a table without columns")
	}
	if len(s.Columns) > catalog.MaxColumns {
		return invalid("a table can have at most %d columns, including a hidden key", catalog.MaxColumns)
	}
	names, ids := map[string]bool{}, map[uint32]bool{}
	for i := range s.Columns {
		c := &s.Columns[i]
		if err := checkColumn(t, s, i); err != nil {
			return err
		}
		if names[c.Name] {
			return problem.New(problem.DuplicateColumn, "column %q appears twice", c.Name)
		}
		if ids[c.ID] {
			return invalid("column id %d appears twice", c.ID)
		}
		names[c.Name], ids[c.ID] = true, true
	}
	return checkPrimaryKey(t, s)
}

func checkColumn(t *catalog.Table, s *row.Schema, i int) error {
	c := s.Columns[i]
	if c.Hidden && t.Kind == catalog.User && i == 0 && c.Name == catalog.UserColumn && c.Type.Kind == datum.Text || isServerColumn(t, c) ||
		catalog.IsHiddenKey(&c) && (s.IsKey(i) || t.KeyAdded) {
		return nil
	}
	if c.Hidden {
		return invalid("column %q cannot be hidden", c.Name)
	}
	if err := Name("column", c.Name); err != nil {
		return err
	}
	if c.Type.Kind == datum.Null || !c.Type.Valid() {
		return invalid("column %q has no valid type", c.Name)
	}
	return checkDefault(c)
}

func checkDefault(c row.Column) error {
	d := c.Default
	if d == nil || d.Func == row.Expression && d.Call() != nil {
		return nil
	}
	if d.Func == "" {
		v, n, err := datum.DecodeValue(d.Literal)
		if err != nil || n != len(d.Literal) {
			return invalid("the default of column %q does not decode", c.Name)
		}
		return checkLiteral(c, v)
	}
	kinds := builtin.DefaultKinds(d.Func)
	if d.Func == row.NextValue && d.Sequence != "" {
		kinds = []datum.Kind{datum.SmallInt, datum.Integer, datum.BigInt, datum.Decimal, datum.Double, datum.Text}
	}
	if kinds == nil {
		return invalid("unknown default function %s() of column %q", d.Func, c.Name).
			WithHint("write DEFAULT %s", builtin.DefaultFunctions())
	}
	if !slices.Contains(kinds, c.Type.Kind) {
		return invalid("%s() cannot be the default of column %q of type %s", d.Func, c.Name, c.Type)
	}
	return nil
}

// checkLiteral verifies that v can be stored in column c without conversion.
func checkLiteral(c row.Column, v datum.Value) error {
	if _, err := datum.AssignValue(v, c.Type); err != nil {
		return datum.InColumn(c.Name, err)
	}
	if v.IsNull() {
		return nil
	}
	one := &row.Schema{Version: 1, Columns: []row.Column{c}}
	if _, err := row.Encode(nil, one, []datum.Value{v}); err != nil {
		return invalid("the default of column %q is not of type %s", c.Name, c.Type).Because(err)
	}
	return nil
}

func checkPrimaryKey(t *catalog.Table, s *row.Schema) error {
	if len(s.Key) == 0 {
		if t.Kind == catalog.Stream || t.Kind == catalog.Events { // see checkEvents
			return nil
		}
		return invalid("table %s has no primary key", t.Name).WithHint("add PRIMARY KEY, or WITH (type = 'stream') for an append-only table")
	}
	if t.Kind == catalog.User && (s.Key[0] != 0 || s.Columns[0].Name != catalog.UserColumn || len(s.Key) < 2) {
		return invalid("the key of a user table begins with %s and goes on with columns of its own", catalog.UserColumn)
	}
	for i, k := range s.Key {
		if k < 0 || k >= len(s.Columns) || slices.Contains(s.Key[:i], k) {
			return invalid("the primary key names a column that does not exist or is in it already")
		}
		c := &s.Columns[k]
		if !row.CanBeKey(c.Type.Kind) {
			return invalid("column %q of type %s cannot be part of the primary key", c.Name, c.Type)
		}
		if !c.NotNull && !t.IsMaterialized() {
			c.NotNull = true
		}
	}
	return nil
}

func checkOptions(t *catalog.Table) error {
	o, s := t.Options, t.Schema()
	kept := o.Retention
	if o.TTL < 0 || kept.Age < 0 || kept.Bytes < 0 || o.FlushRows < 0 {
		return invalid("ttl, retention, retention_bytes and flush_rows must not be negative")
	}
	if (o.History != 0 || o.PrivateHistory) && t.Kind == catalog.Stream {
		return invalid("a stream replaces no rows, so it has a ttl instead of a history")
	}
	if o.Iceberg && (o.Storage == "" || t.Topic != nil || t.IsQueue()) {
		return invalid("the option iceberg is for tables and materialized views that have the option storage")
	}
	if o.TTL > 0 && t.Kind != catalog.Stream && t.IsMaterialized() {
		return invalid("the ttl of a view with a key belongs to its incremental query; set it with CREATE OR REPLACE")
	}
	if o.TTL > 0 && t.Kind != catalog.Stream {
		return invalid("ttl is for stream tables")
	}
	for i, name := range o.PartitionBy {
		c, ok := s.Column(name)
		if !ok || !s.IsKey(c) || slices.Contains(o.PartitionBy[:i], name) {
			return invalid("partition_by names %q, which is no column of the primary key or is in it already", name)
		}
	}
	if t.Kind == catalog.User && len(o.PartitionBy) > 0 && !slices.Equal(o.PartitionBy, []string{catalog.UserColumn}) {
		return invalid("a user table is partitioned by its user")
	}
	if o.DeadLetters {
		return TopicName(t.DeadLetterTopic())
	}
	return nil
}

// isServerColumn reports whether c is a column that the server adds to a derived table.
func isServerColumn(t *catalog.Table, c row.Column) bool {
	return t.IsMaterialized() && c.Hidden && c.Name == catalog.KeyColumn || t.IsQueue() && c.Hidden && c.Name == catalog.ErrorColumn ||
		t.IsQueue() && slices.Contains([]string{catalog.JobColumn, catalog.DueColumn, catalog.AttemptsColumn}, c.Name)
}

func checkEvents(t *catalog.Table) error {
	s := t.Schema()
	if len(s.Key) < 2 || s.Columns[t.VersionColumn()].Type.Kind != datum.BigInt {
		return invalid("the primary key of an event table consists of the stream and a BIGINT version").
			WithHint("write stream TEXT, version BIGINT, ..., PRIMARY KEY (stream, version)")
	}
	if c := s.Columns[t.VersionColumn()]; c.Default != nil {
		return invalid("the version column %q cannot have a default", c.Name).WithHint("an event without a version gets the next one")
	}
	if len(t.Options.PartitionBy) > 0 {
		return invalid("an event table is partitioned by its stream").WithHint("remove partition_by")
	}
	return nil
}

// checkTopic checks the parts of a topic's table that users cannot choose.
func checkTopic(t *catalog.Table) error {
	if err := TopicName(t.Name); err != nil {
		return err
	}
	if strings.HasPrefix(t.Name, catalog.StagingPrefix) != t.Topic.Staging {
		return invalid("names that begin with %s are for topics of the server", catalog.StagingPrefix)
	}
	if t.Topic.Partitions < 1 || t.Topic.Partitions > catalog.MaxTopicPartitions {
		return invalid("%d partitions: a topic has between 1 and %d", t.Topic.Partitions, catalog.MaxTopicPartitions)
	}
	if t.Namespace != catalog.TopicNamespace || t.Kind != catalog.Stream || len(t.Versions) != 1 || !sameColumns(t.Schema().Columns, catalog.TopicSchema().Columns) {
		return problem.New(problem.Unsupported, "the columns of topic %s are those of all topics", t.Name)
	}
	return nil
}

// checkGenerated verifies that generated columns can be computed from the given values of a row.
func checkGenerated(t *catalog.Table) error {
	s := t.Schema()
	for _, place := range catalog.GeneratedColumns(s) {
		c := &s.Columns[place]
		p, err := catalog.CompileGenerated(s, place)
		switch {
		case err != nil:
			return err
		case c.Default != nil:
			return problem.New(problem.SyntaxError, "the generated column %q cannot have a default", c.Name)
		case s.IsKey(place):
			return problem.New(problem.Unsupported, "the generated column %q cannot be part of the primary key", c.Name).WithHint("make it UNIQUE")
		}
		for _, i := range p.Columns() {
			if s.Columns[i].Generated != nil || s.Columns[i].Hidden || t.Kind == catalog.Events && i == t.VersionColumn() {
				return invalid("the generated column %q cannot use column %q, which the server computes", c.Name, s.Columns[i].Name)
			}
		}
	}
	return nil
}
