package define

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
)

// claimTopicNames checks that the records which Kafka clients send to the names of a new or renamed
// table will reach it. It returns the mutations that take those names from topics that were created
// automatically and never had a record, because consumers may be waiting for the table.
func (s *statement) claimTopicNames(ctx context.Context, c *materializer.Catalog, t *materializer.Table) ([]materializer.Mutation, error) {
	if t.Topic != nil {
		if c.IsTopicOfTable(t.Name) && !t.Topic.Staging {
			return nil, problem.New(problem.DuplicateTable, "topic %q already exists: it is a topic of a table", t.Name)
		}
		return nil, nil
	}
	var all []materializer.Mutation
	for _, name := range t.TopicNames() {
		topic := c.TopicNamed(name)
		if topic == nil {
			continue
		}
		unused, err := s.isUnused(ctx, topic)
		if err != nil {
			return nil, err
		}
		if !unused {
			return nil, problem.New(problem.DuplicateTable, "the Kafka topic %q already exists, and its records would not reach table %s", name, t.QualifiedName()).
				WithHint(`choose another name, or delete the topic: DROP TABLE %s.%q`, materializer.TopicNamespace, name)
		}
		next := topic.Alter().Table()
		next.Topic = new(topic.Topic.Clone())
		next.Topic.Yielded = true
		yield, err := c.ReplaceTable(next, s.Now)
		if err != nil {
			return nil, err
		}
		all = append(all, yield...)
	}
	return all, nil
}

// isUnused reports whether a topic was created automatically and never had a record.
func (s *statement) isUnused(ctx context.Context, topic *materializer.Table) (bool, error) {
	if !topic.Topic.Found {
		return false, nil
	}
	if _, err := s.Log.Barrier(ctx); err != nil { // another node may have acknowledged a record
		return false, err
	}
	for p := range int32(topic.Topic.Partitions) {
		if s.Log.End(topic.BatchPartition(p)) > 0 {
			return false, nil
		}
	}
	return true, nil
}

// rename returns the mutations that give t another name.
func (s *statement) rename(ctx context.Context, c *materializer.Catalog, t *materializer.Table, name string) ([]materializer.Mutation, error) {
	all, err := c.RenameTable(t, name, s.Now)
	if err != nil {
		return nil, err
	}
	renamed := t.Alter().Table()
	renamed.Name = name
	claims, err := s.claimTopicNames(ctx, c, renamed)
	return append(all, claims...), err
}
