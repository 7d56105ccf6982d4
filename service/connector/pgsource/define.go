// Package pgsource follows the publications of a PostgreSQL database by logical replication.
// ../DESIGN.md has the rationale.
package pgsource

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/service/connector"
)

// Kind implements connector.Kind.
type Kind struct{}

// Options implements connector.Kind.
func (Kind) Options() []connector.Option {
	return []connector.Option{{Name: "connection", Required: true, Secret: true}, {Name: "publication", Required: true}, {Name: "schema"}, {Name: "text_columns"}, {Name: "enums"}}
}

// Define implements connector.Kind. The first run creates the slot, so that a failed statement leaves none.
func (Kind) Define(ctx context.Context, c *connector.Change) error {
	if err := checkEnums(ctx, c); err != nil {
		return err
	}
	s, err := parseSettings(c.Connector)
	if err != nil {
		return err
	}
	if err := s.checkConnection(c); err != nil {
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
	case c.Statement.Action == parse.VerifyConnector:
		if !c.Enabled {
			return problem.New(problem.WrongState, "%s is paused", c.Object).WithHint("run ALTER SUBSCRIPTION ... ENABLE")
		}
		return cmp.Or(c.Writer.Require(ctx, feature.Conversions, "VERIFY"), request(c, c.Verifications))
	case c.Statement.Action == parse.RestartConnector:
		return request(c, c.Restarts)
	case c.Changes("publication"):
		c.Restarts[0] = c.Epoch
	}
	if err := checkConversion(c, s); err != nil || !c.Changes("publication", "text_columns") {
		return err
	}
	_, err = s.inspect(ctx, c, false)
	return err
}

// checkEnums gives the option enums its normal form. A new subscription has it unless it says otherwise.
func checkEnums(ctx context.Context, c *connector.Change) error {
	text, given := c.Options["enums"]
	if !given && (c.Old != nil || !c.Writer.Has(feature.Conversions)) {
		return nil
	}
	keeps, err := option.Boolean(parse.Option{Value: cmp.Or(text, "true")})
	if err != nil {
		return connector.InvalidOption("enums", "true or false")
	}
	c.Options["enums"] = strconv.FormatBool(keeps)
	return c.Writer.Require(ctx, feature.Conversions, "the option enums")
}

// checkConversion refuses a new value of the option enums that would stop a table.
func checkConversion(c *connector.Change, s *settings) error {
	if !c.Changes("enums") {
		return nil
	}
	all, _, err := loadTables(c.Materializer, c.Connector)
	in := c.Materializer.Catalog()
	var names []string
	for _, t := range all.sorted() {
		if own := in.TableByID(t.Local); own != nil {
			names = append(names, readersOf(in, own, t, func(col *column) bool {
				return col.Labels != nil && !col.AsText && (typeIn(own, col).BaseEnum() != nil) != s.keepsEnums
			})...)
		}
	}
	if names == nil {
		return err
	}
	return problem.New(problem.DependentObjects, "the option enums would convert columns that are read by %s", strings.Join(names, ", ")).
		WithHint("drop these, set the option, and create them again")
}

// request records the epoch of the statement for its table, or under 0 for all tables.
func request(c *connector.Change, epochs map[log.TableID]uint64) error {
	if c.Statement.Table.Name == "" {
		epochs[0] = c.Epoch
		return nil
	}
	all := c.Materializer.Catalog()
	t, err := c.Call.Table(all, c.Statement.Table, identity.Select)
	if err != nil {
		return err
	}
	if o := all.Objects().Feeder(t.ID); o == nil || o.ID != c.ID {
		return problem.New(problem.WrongState, "%s does not follow %s", t.QualifiedName(), c.Object)
	}
	epochs[t.ID] = c.Epoch
	return nil
}

// inspect returns the published tables, and checks the options and the privileges for them.
func (s *settings) inspect(ctx context.Context, c *connector.Change, isNew bool) (tables, error) {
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
	if source.isStandby {
		if rows, err := source.query(ctx, "SHOW hot_standby_feedback"); err != nil {
			return nil, err
		} else if rows[0][0] != "on" {
			c.Warnf("the source is a standby without hot_standby_feedback, so a VACUUM on its primary can invalidate the slot")
		}
	}
	found, err := (&surveyor{source: source}).survey(ctx)
	if err != nil {
		return nil, err
	}
	all := found.tables
	for _, t := range all.sorted() {
		_, err := source.try(ctx, "SELECT "+joined(t.sentNames(), sqlquote.Ident)+" FROM ONLY "+t.sourceName()+" LIMIT 0")
		if hasState(err, insufficientPrivilege) {
			return nil, connector.Stopf("cannot read table %s: %v", t, errors.Unwrap(err)).WithHint(readHint)
		} else if err != nil && !isPassing(err) {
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
	published, err := s.inspect(ctx, c, true)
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
	hasText := func(t *table) bool {
		return t.column(func(c column) bool { return c.hasTextType() || c.typeName == "varchar" }) != nil
	}
	if i := slices.IndexFunc(all.sorted(), hasText); i >= 0 && !all.sorted()[i].locale.ordersAlike() {
		l := all.sorted()[i].locale
		c.Warnf("all text columns sort by code point in Kalam, and by the locale %s in the source", cmp.Or(l.Name, l.Collate))
	}
	c.Uses = usesOf(all, c.Writer.Has(feature.Conversions))
	if len(all) == 0 {
		c.Warnf("the publications have no tables yet")
	}
	return nil
}
