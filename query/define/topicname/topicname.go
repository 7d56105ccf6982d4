// Package topicname keeps the Kafka topics, dead letters and registry subjects of tables unambiguous.
package topicname

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/policy"
)

// Claimant reserves names for the tables of one statement.
type Claimant struct{ *proposal.Definition }

// Claim checks that the names by which Kafka clients reach a new or renamed table of owner
// are free. It returns the mutations that drop unused topics of those names, which consumers may have
// created by waiting for the table.
func (s *Claimant) Claim(ctx context.Context, c *catalog.Catalog, t *catalog.Table, owner string) ([]mutation.Mutation, error) {
	for _, name := range t.TopicNames() {
		if slices.Contains(catalog.InternalTopics, name) {
			return nil, problem.New(problem.DuplicateTable, "topic %q already exists: it is an internal topic of Kafka", name).
				WithHint("choose another name")
		}
	}
	if t.Topic != nil {
		if c.Topics().IsTopicOfTable(t.Name) && !t.Topic.Staging {
			return nil, problem.New(problem.DuplicateTable, "topic %q already exists: it is a topic of a table", t.Name)
		}
		return nil, authorize.CheckDeadLetterName(c, t, owner)
	}
	if err := s.checkSubjects(ctx, t); err != nil {
		return nil, err
	}
	d := ddl.Edit(c).Add(s.ClaimDeadLetters(ctx, c, t, owner))
	if err := d.Err(); err != nil {
		return nil, err
	}
	for _, name := range t.TopicNames() {
		if c.Topics().IsTopicOfOtherTable(name, t.ID) {
			return nil, problem.New(problem.DuplicateTable, "table %s would share the Kafka topic %q with another table", t.QualifiedName(), name).
				WithHint("choose another name")
		}
		topic := c.Topics().TopicNamed(name)
		if topic == nil {
			continue
		}
		inUse := problem.New(problem.DuplicateTable, "the Kafka topic %q already exists, and its records would not reach table %s", name, t.QualifiedName()).
			WithHint(`choose another name, or delete the topic: DROP TABLE %s.%q`, catalog.TopicNamespace, name)
		if err := d.Add(s.dropUnused(ctx, c, topic, inUse)).Err(); err != nil {
			return nil, err
		}
	}
	return d.Result()
}

// ClaimDeadLetters checks that the dead letters of t, a table of owner, will not go to another role's
// topic. It returns the mutations that drop such a topic if it is unused.
func (s *Claimant) ClaimDeadLetters(ctx context.Context, c *catalog.Catalog, t *catalog.Table, owner string) ([]mutation.Mutation, error) {
	if !t.Options.DeadLetters {
		return nil, nil
	}
	if foreign := authorize.CheckDeadLetters(c, t, owner); foreign != nil {
		return s.dropUnused(ctx, c, c.Topics().TopicNamed(t.DeadLetterTopic()), foreign)
	}
	return nil, nil
}

// MoveDeadLetters returns the mutations that give the dead-letter topic of t to the table's new owner,
// if it belongs to the previous owner, who could not keep it.
func (s *Claimant) MoveDeadLetters(c *catalog.Catalog, t *catalog.Table, owner string) ([]mutation.Mutation, error) {
	d, holder := ddl.Edit(c), c.OwnerOf(t.Object())
	if !c.Topics().HasDeadLetters(t) || authorize.MayOwnDeadLetters(c, holder, t, owner) {
		return nil, nil
	}
	for _, topic := range c.Topics().DeadLetterTopicsOf(t) {
		if topic.Topic != nil && c.OwnerOf(topic.Object()) == holder {
			d.SetOwner(topic.Object(), owner, s.Caller.Name, s.Now)
		}
	}
	return d.Result()
}

// dropUnused returns the mutations that drop a topic, or inUse if the topic is in use or the caller
// may not drop it.
func (s *Claimant) dropUnused(ctx context.Context, c *catalog.Catalog, topic *catalog.Table, inUse error) ([]mutation.Mutation, error) {
	if authorize.For(c, s.Caller).RequireOwner(topic.Object()) != nil || isConfigured(c, topic) {
		return nil, inUse
	}
	unused, err := s.isUnused(ctx, topic)
	if err != nil {
		return nil, err
	}
	if !unused || policy.CheckTable(c, topic) != nil {
		return nil, inUse
	}
	all, err := ddl.Edit(c).DropUnusedTopic(topic).Result()
	if problem.Is(err, problem.DependentObjects) {
		return nil, inUse
	}
	return all, err
}

// isConfigured reports whether a topic was altered or renamed, or has grants or policies.
func isConfigured(c *catalog.Catalog, topic *catalog.Table) bool {
	granted := func(g *rights.Grant) bool { return g.Access&identity.Own == 0 }
	return topic.Revision > 0 || len(c.Rights().Policies(topic.ID)) > 0 ||
		slices.ContainsFunc(c.Rights().GrantsOn(topic.Object()), granted)
}

// MarkAltered returns the mutations that make isConfigured true for an automatically created topic.
func (s *Claimant) MarkAltered(c *catalog.Catalog, t *catalog.Table) ([]mutation.Mutation, error) {
	if t.Topic == nil || !t.Topic.Found || t.Revision > 0 {
		return nil, nil
	}
	return ddl.Edit(c).ReplaceTable(ddl.Alter(t).Table(), s.Now).Result()
}

// isUnused reports whether a topic was created automatically, never had a record, and is not read by a
// stored live query.
func (s *Claimant) isUnused(ctx context.Context, topic *catalog.Table) (bool, error) {
	if !topic.Topic.Found {
		return false, nil
	}
	if _, err := s.Log.Barrier(ctx); err != nil { // another node may have acknowledged a record
		return false, err
	}
	for p := range int32(topic.Topic.Partitions) {
		if end, err := s.Materializer.End(topic.BatchPartition(p)); err != nil || end > 0 { // its group may be elsewhere
			return false, err
		}
	}
	readers, err := s.LiveQueriesOf(topic)
	return len(readers) == 0, err
}

// Rename returns the mutations that give t another name.
func (s *Claimant) Rename(ctx context.Context, c *catalog.Catalog, t *catalog.Table, name string) ([]mutation.Mutation, error) {
	all, err := ddl.Edit(c).RenameTable(t, name, s.Now).Result()
	if err != nil {
		return nil, err
	}
	renamed := ddl.Alter(t).Table()
	renamed.Name = name
	claims, err := s.Claim(ctx, c, renamed, c.OwnerOf(t.Object()))
	return append(all, claims...), err
}

// RenameWarnings says what stays behind when t is renamed.
func RenameWarnings(c *catalog.Catalog, t *catalog.Table) (warnings []string) {
	for _, topic := range c.Topics().DeadLetterTopicsOf(t) {
		warnings = append(warnings, "the topic "+topic.Name+" keeps its name and its records; later policies of the table do not protect it")
	}
	return warnings
}

// subjectAliases returns the other names that the schema registry accepts for the subjects of t.
// They hide the versions that were stored under them before t had its name.
func subjectAliases(t *catalog.Table) []string {
	topics := []string{t.QualifiedName() + ".avro"}
	if t.Namespace == catalog.DefaultNamespace || t.Namespace == catalog.TopicNamespace {
		topics = append(topics, t.Name, t.Name+".avro", t.Name+".protobuf", t.Name+".jsonschema")
	}
	var aliases []string
	for _, topic := range topics {
		aliases = append(aliases, topic+"-value", topic+"-key")
	}
	return aliases
}

// checkSubjects refuses the name of a new or renamed table if it would hide a version that a schema
// in the registry refers to. Clients would resolve that reference to the table's schema.
func (s *Claimant) checkSubjects(ctx context.Context, t *catalog.Table) error {
	if s.Log.End(log.Partition{Table: catalog.SystemSchemas}) == 0 {
		return nil
	}
	if _, err := s.Log.Barrier(ctx); err != nil { // another node may have acknowledged a reference
		return err
	}
	v, err := s.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	aliases := subjectAliases(t)
	for row, err := range v.Scan(v.Catalog().TableByID(catalog.SystemSchemas), 0, storage.Range{}) {
		if err != nil {
			return err
		}
		id, imports := row.Row.Column(0).Int(), row.Row.Column(3)
		if imports.IsNull() {
			continue
		}
		var references []struct {
			Subject string `json:"subject"`
		}
		if err := json.Unmarshal([]byte(imports.Str()), &references); err != nil {
			return fmt.Errorf("references of schema %d: %w", id, err)
		}
		for _, ref := range references {
			if slices.Contains(aliases, ref.Subject) {
				return hiddenSubject(t, ref.Subject, id)
			}
		}
	}
	return nil
}

func hiddenSubject(t *catalog.Table, subject string, referrer int64) error {
	return problem.New(problem.DependentObjects,
		"table %s would hide the subject %q of the schema registry, which the schema with id %d refers to",
		t.QualifiedName(), subject, referrer).
		WithHint("choose another name or, if no record needs that schema, permanently delete its versions: "+
			"GET /schema-registry/schemas/ids/%d/versions?deleted=true lists them", referrer)
}
