// Package pgsource follows the publications of a PostgreSQL database by logical replication.
// ../DESIGN.md has the rationale.
package pgsource

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/service/connector"
)

// Kind implements connector.Kind.
type Kind struct{}

// Options implements connector.Kind.
func (Kind) Options() []connector.Option {
	return []connector.Option{{Name: "connection", Required: true, Secret: true}, {Name: "publication", Required: true}, {Name: "schema"}, {Name: "text_columns"}}
}

// Define implements connector.Kind. The first run creates the slot, so that a failed statement leaves none.
func (Kind) Define(ctx context.Context, c *connector.Change) error {
	s, err := parseSettings(c.Connector)
	if err != nil {
		return err
	}
	c.Address = s.address()
	switch {
	case c.Old == nil:
		c.Slot = newSlotName(c.Name)
		return create(ctx, c, s)
	case c.Changes("schema"):
		return problem.New(problem.Unsupported, "the option schema cannot be changed").WithHint("move single tables with ALTER TABLE ... SET SCHEMA")
	case c.Old.Copied && !c.Copied: // the slot belongs to the original
		c.Slot, c.Restarts[0] = newSlotName(c.Name), c.Epoch
	case c.Statement.Table.Name != "":
		return requestCopy(c)
	case c.Statement.Action == parse.RestartConnector, c.Changes("publication"):
		c.Restarts[0] = c.Epoch
	}
	if !c.Changes("publication", "text_columns") {
		return nil
	}
	_, err = s.inspect(ctx, false)
	return err
}

func requestCopy(c *connector.Change) error {
	all := c.Materializer.Catalog()
	t, err := c.Call.Table(all, c.Statement.Table, identity.Select)
	if err != nil {
		return err
	}
	if o := all.Objects().Feeder(t.ID); o == nil || o.ID != c.ID {
		return problem.New(problem.WrongState, "%s does not follow %s", t.QualifiedName(), c.Object)
	}
	c.Restarts[t.ID] = c.Epoch
	return nil
}

// inspect returns the published tables, and checks the options and the privileges for them.
func (s *settings) inspect(ctx context.Context, isNew bool) (tables, error) {
	source, err := s.connect(ctx, false)
	if err != nil {
		return nil, err
	}
	defer source.close(ctx)
	if isNew {
		if err := source.check(ctx); err != nil {
			return nil, err
		}
	}
	all, err := source.survey(ctx, nil)
	if err != nil {
		return nil, err
	}
	for _, t := range all.sorted() {
		if _, err := source.query(ctx, "%s LIMIT 0", t.selection()); hasState(err, insufficientPrivilege) {
			return nil, connector.Stopf("cannot read table %s: %v", t, errors.Unwrap(err)).WithHint(readHint)
		} else if err != nil {
			return nil, err
		}
	}
	for _, name := range s.textColumns {
		one := settings{textColumns: [][]string{name}}
		names := func(t *table) bool { return t.column(func(c column) bool { return one.wantsText(t, c.Name) }) != nil }
		if !slices.ContainsFunc(all.sorted(), names) {
			return nil, problem.New(problem.UnknownColumn, "the publications have no column %s", strings.Join(name, "."))
		}
	}
	return all, nil
}

// create defines the tables, so that views and privileges need not wait for the copy.
func create(ctx context.Context, c *connector.Change, s *settings) error {
	published, err := s.inspect(ctx, true)
	if err != nil {
		return err
	}
	x, err := c.Transaction(ctx)
	if err != nil {
		return err
	}
	d, all := &definer{settings: s, x: x, owner: c.Connector, attended: true, warnf: c.Warnf}, tables{}
	for _, t := range published.sorted() {
		if err := d.provide(ctx, t); err != nil {
			return err
		}
		if err := cmp.Or(all.add(t), d.save(t)); err != nil {
			return err
		}
	}
	if c.Uses = usesOf(all); len(all) == 0 {
		c.Warnf("the publications have no tables yet")
	}
	return nil
}
