package kafka

import (
	"context"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/admin/broker"
)

// definitions changes topics of a stack, without asking who does.
type definitions struct{ stack *stack }

func (definitions) SetBroker(broker.Broker) {}

func (d definitions) CreateTopic(ctx context.Context, t catalog.TopicChange) error {
	c := d.stack.state.Catalog()
	if !c.HasNamespace(catalog.TopicNamespace) {
		all, err := ddl.Edit(c).CreateNamespace(catalog.TopicNamespace, 1).Result()
		if err := d.write(ctx, false, all, err); err != nil {
			return err
		}
	}
	def := catalog.NewTopicTable(t.Name, t.Topic)
	def.Options = t.Options
	_, all, err := ddl.Edit(d.stack.state.Catalog()).CreateTable(def, 1)
	return d.write(ctx, t.DryRun, all, err)
}

func (d definitions) AlterTopic(ctx context.Context, name string, dryRun bool, change func(*catalog.TopicChange) error) error {
	c := d.stack.state.Catalog()
	t, err := c.Table(catalog.TopicNamespace, name)
	if err != nil {
		return err
	}
	next := catalog.TopicChange{Name: name, Options: t.Options, Topic: t.Topic.Clone()}
	if err := change(&next); err != nil {
		return err
	}
	altered := ddl.Alter(t).Table()
	altered.Options, altered.Topic = next.Options, &next.Topic
	all, err := ddl.Edit(c).ReplaceTable(altered, 1).Result()
	return d.write(ctx, dryRun, all, err)
}

func (d definitions) DropTopic(ctx context.Context, name string) error {
	c := d.stack.state.Catalog()
	t, err := c.Table(catalog.TopicNamespace, name)
	if err != nil {
		return err
	}
	all, err := ddl.Edit(c).DropTable(t, false).Result()
	return d.write(ctx, false, all, err)
}

func (d definitions) write(ctx context.Context, dryRun bool, all []mutation.Mutation, err error) error {
	if err != nil || dryRun {
		return err
	}
	_, err = d.stack.writer.Write(ctx, &mutation.Batch{Mutations: all})
	return err
}
