package define

import (
	"cmp"
	"context"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/admin/broker"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write"
)

// CreateTopic makes a topic, which belongs to the caller.
func (e *Engine) CreateTopic(ctx context.Context, of call.Statement, t catalog.TopicChange) error {
	s := e.begin(of, write.Once{})
	if err := s.createTopicSchema(ctx); err != nil {
		return err
	}
	def := catalog.NewTopicTable(t.Name, t.Topic)
	def.Options, def.Group = t.Options, t.Group
	return s.changeTopic(ctx, t.DryRun, s.Alter, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		return s.create(ctx, c, def, parse.TableName{})
	})
}

// CreateTopicFromSQL runs CREATE TOPIC.
func (e *Engine) CreateTopicFromSQL(ctx context.Context, of call.Statement, once write.Once, st parse.CreateTopic, b broker.Broker) (result.Summary, error) {
	s := e.begin(of, once)
	def, err := s.topicDefinition(st, b)
	if err == nil {
		err = s.createTopicSchema(ctx)
	}
	if err != nil {
		return result.Summary{}, err
	}
	return s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if st.IfNotExists && c.Topics().TopicNamed(def.Name) != nil && authorize.For(c, s.Caller).SeesName(def.Namespace, def.Name) {
			return nil, nil
		}
		return s.create(ctx, c, def, st.Topic)
	})
}

// topicDefinition passes Kafka's settings to the broker, and then applies the table options.
func (s *statement) topicDefinition(st parse.CreateTopic, b broker.Broker) (_ *catalog.Table, err error) {
	if err := checkTopicSchema(st.Topic); err != nil {
		return nil, err
	}
	if err := checkTopicOptions(st.Options); err != nil {
		return nil, err
	}
	var options []parse.Option
	partitions, group, settings := 0, 0, map[string]string{}
	for _, o := range st.Options {
		switch {
		case o.Name == "partitions":
			if partitions, err = option.CountUpTo(o, catalog.MaxTopicPartitions); err != nil {
				return nil, err
			}
		case o.Name == "group":
			if group, err = option.CountUpTo(o, log.MaxGroups); err != nil {
				return nil, err
			}
		case strings.Contains(o.Name, "."), o.Name == "preallocate": // Kafka's only setting without a dot
			settings[o.Name] = o.Value
		default:
			options = append(options, o)
		}
	}
	t, err := b.DefineTopic(st.Topic.Name, partitions, settings)
	if err != nil {
		return nil, err
	}
	def := catalog.NewTopicTable(t.Name, t.Topic)
	def.Options, def.Group = t.Options, cmp.Or(log.GroupID(group), t.Group)
	for _, o := range options {
		if err := s.engine.options.Set(def, o); err != nil {
			return nil, err
		}
	}
	return def, nil
}

func checkTopicSchema(name parse.TableName) error {
	if name.Namespace == catalog.TopicNamespace {
		return nil
	}
	return problem.New(problem.InvalidDefinition, "a topic must be in the schema %s", catalog.TopicNamespace).
		At(name.Position).WithHint("write a name that contains dots in double quotes")
}

// checkTopicOptions rejects options that topics do not have, and two values for one setting.
func checkTopicOptions(options []parse.Option) error {
	synonyms := map[string]string{"retention.ms": "retention", "retention.bytes": "retention_bytes"}
	seen := map[string]string{}
	for _, o := range options {
		setting := cmp.Or(synonyms[o.Name], o.Name)
		switch earlier := seen[setting]; {
		case o.Name == "type", o.Name == "partition_by":
			return problem.New(problem.InvalidDefinition, "a topic does not have the option %q", o.Name)
		case earlier == o.Name:
			return problem.New(problem.InvalidDefinition, "option %q is specified more than once", o.Name)
		case earlier != "":
			return problem.New(problem.InvalidDefinition, "options %q and %q are the same setting", earlier, o.Name).WithHint("remove one of them")
		}
		seen[setting] = o.Name
	}
	return nil
}

// createTopicSchema creates the schema of topics if it is missing and the caller is an administrator.
func (s *statement) createTopicSchema(ctx context.Context) error {
	if !s.Caller.Admin || s.Materializer.Catalog().HasNamespace(catalog.TopicNamespace) {
		return nil
	}
	st := parse.CreateSchema{Name: catalog.TopicNamespace, IfNotExists: true}
	_, err := s.engine.CreateSchema(ctx, s.Statement, write.Once{}, st)
	return err
}

// AlterTopic gives a topic of the caller other settings or more partitions: what change makes of
// what it has.
func (e *Engine) AlterTopic(ctx context.Context, of call.Statement, name string, dryRun bool, change func(*catalog.TopicChange) error) error {
	s := e.begin(of, write.Once{})
	// A full disk takes it like a drop, because a lower retention frees space.
	return s.changeTopic(ctx, dryRun, s.Drop, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t, err := s.ownTopic(c, name)
		if err != nil {
			return nil, err
		}
		next := catalog.TopicChange{Name: name, Options: t.Options, Topic: t.Topic.Clone()}
		if err := change(&next); err != nil {
			return nil, err
		}
		altered := ddl.Alter(t).Table()
		altered.Options, altered.Topic = next.Options, &next.Topic
		if err := s.prepareTopic(ctx, c, t.Topic, altered); err != nil {
			return nil, err
		}
		return ddl.Edit(c).ReplaceTable(altered, s.Now).Result()
	})
}

// DropTopic removes a topic of the caller with all its records.
func (e *Engine) DropTopic(ctx context.Context, of call.Statement, name string) error {
	s := e.begin(of, write.Once{})
	_, err := s.Drop(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t, err := s.ownTopic(c, name)
		if err != nil {
			return nil, err
		}
		if err := policy.CheckTable(c, t); err != nil {
			return nil, err
		}
		return ddl.Edit(c).DropTable(t, false).Result()
	})
	return err
}

func (s *statement) ownTopic(c *catalog.Catalog, name string) (*catalog.Table, error) {
	t, err := c.Table(catalog.TopicNamespace, name)
	if err != nil {
		return nil, err
	}
	if t.Topic == nil {
		return nil, problem.New(problem.Unsupported, "%s is a table: SQL changes it", t.QualifiedName())
	}
	return t, authorize.For(c, s.Caller).RequireOwner(t.Object())
}

func (s *statement) changeTopic(ctx context.Context, dryRun bool, propose func(context.Context, proposal.Change) (result.Summary, error), f proposal.Change) error {
	if dryRun {
		_, err := f(s.Materializer.Catalog())
		return err
	}
	_, err := propose(ctx, f)
	return err
}
