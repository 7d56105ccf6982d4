// Package mirror copies a topic of another Kafka cluster. Each write has the records and the source's
// offsets after them, so a record is copied exactly once.
package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/service/connector"
)

// Kind implements connector.Kind.
type Kind struct{}

// Options implements connector.Kind.
func (Kind) Options() []connector.Option {
	return []connector.Option{
		{Name: "brokers", Required: true},
		{Name: "topic"},
		{Name: "start"},
		{Name: "tls"},
		{Name: "ca"},
		{Name: "certificate"},
		{Name: "key", Secret: true},
		{Name: "sasl_mechanism"},
		{Name: "user"},
		{Name: "password", Secret: true},
	}
}

// Define implements connector.Kind.
func (Kind) Define(ctx context.Context, c *connector.Change) error {
	if !slices.Contains([]string{"", "earliest", "latest"}, c.Option("start")) {
		return connector.InvalidOption("start", "'earliest' or 'latest'")
	}
	s, err := connect(c.Connector)
	if err != nil {
		return err
	}
	defer s.Close()
	c.Address = c.Option("brokers") + "/" + s.topic
	if c.Statement.Action == parse.RestartConnector {
		var at position
		if err := cmp.Or(c.Log.NewCatchUp().Wait(ctx), c.Read(c.PositionItem(), &at)); err != nil {
			return err
		} else if at.Resume == nil && !at.Replaced {
			return problem.New(problem.WrongState, "%s has not stopped at anything that could be skipped", c.Object)
		}
		c.Restarts[0] = c.Epoch
	}
	switch {
	case c.Old == nil:
		return create(ctx, c, s)
	case c.Changes("topic", "start"):
		return problem.New(problem.Unsupported, "the options topic and start cannot be changed").WithHint("create another mirror")
	}
	return nil
}

func create(ctx context.Context, c *connector.Change, s *source) error {
	e, err := s.describe(ctx)
	if err != nil {
		return err
	}
	if c.Materializer.Catalog().Topics().TopicNamed(c.Name) == nil {
		if err := createTopic(ctx, c, s, len(e.starts)); err != nil {
			return err
		}
	}
	if err := c.Log.NewCatchUp().Wait(ctx); err != nil {
		return err
	}
	all := c.Materializer.Catalog()
	t, err := all.Table(catalog.TopicNamespace, c.Name)
	if err != nil {
		return err
	}
	if err := checkTopic(c, t); err != nil {
		return err
	}
	c.AddUse(catalog.Use{Table: t.ID})
	if c.Option("start") == "latest" {
		c.Starts = e.ends
	}
	return nil
}

func checkTopic(c *connector.Change, t *catalog.Table) error {
	if t.Topic == nil {
		return problem.New(problem.Unsupported, "%s is a table, not a topic", t.QualifiedName())
	}
	if err := c.Log.Placement().Require(log.CatalogGroup.With(c.Log.GroupOf(log.Partition{Table: t.ID}))); err != nil {
		return err
	}
	for p := range int32(t.Topic.Partitions) {
		if c.Option("start") != "latest" && c.Log.End(t.BatchPartition(p)) > 0 {
			return problem.New(problem.WrongState, "topic %s already has records", t.Name).WithHint("drop it, or add only new records with start = 'latest'")
		}
	}
	return c.Materializer.Catalog().CheckUnfed(t)
}

func createTopic(ctx context.Context, c *connector.Change, s *source, partitions int) error {
	settings, err := s.settings(ctx)
	if err != nil {
		c.Warnf("the topic gets the default retention and cleanup policy, because the settings of its source cannot be read: %v", err)
	}
	options := []string{fmt.Sprintf("partitions = %d", partitions)}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		options = append(options, sqlquote.Ident(name)+" = "+sqlquote.String(settings[name]))
	}
	sql := fmt.Sprintf("CREATE TOPIC %s WITH (%s)", sqlquote.Ident(c.Name), strings.Join(options, ", "))
	err = c.Engine.Run(identity.NewContext(ctx, c.Call.Caller), query.Request{SQL: sql}, new(result.Buffer))
	if p := problem.As(err); p != nil {
		return problem.New(p.Code, "%s", p.Message).WithHint("%s", p.Hint) // without its position
	}
	return err
}

// Drop implements connector.Kind. The topic stays, and becomes writable.
func (Kind) Drop(ctx context.Context, c *connector.Change) error { return c.Pause(ctx) }
