package pgsource

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/service/connector"
)

const existingHint = "drop or rename it, or choose another schema with the option schema"

// provide creates the table for t, or takes over an empty one of its name. It sets t.state.
func (d *definer) provide(ctx context.Context, t *table) (err error) {
	namespace := d.namespace(t.Schema)
	t.Origin, t.Provided, t.Seen = t.sourceName(), d.owner.Epoch, t.seen
	if slices.ContainsFunc(t.published, func(r *relation) bool { return r.conflicts }) {
		err = connector.Stopf("the publications have different column lists for it").WithHint("give all of them the same list")
	} else if existing := d.x.Catalog().TableNamed(namespace, t.Name); existing != nil {
		t.Local, err = existing.ID, d.checkExisting(ctx, existing, t)
	} else {
		err = d.create(ctx, namespace, t)
	}
	if err == nil {
		err = d.addColumns(ctx, nil, t)
	}
	if err != nil {
		_, hint := connector.Describe(err)
		if hint == "" && d.attended {
			hint = "omit the table or column from the publication"
		} else if hint == existingHint && !d.attended {
			hint = "drop or rename it"
		}
		return connector.Explain(err, "cannot follow table "+t.String(), cmp.Or(hint, definitionHint))
	}
	if t.Unidentified != "" {
		d.warnf("the source does not say which row of %s it has changed, so each update or deletion copies the table; %s", t, t.Unidentified)
	} else if t.Key == nil && slices.ContainsFunc(t.leaves, func(r *relation) bool { return r.Identity != "f" }) {
		d.warnf("%s has no replica identity, so the source rejects its updates and deletions; give it a primary key or REPLICA IDENTITY FULL", t)
	}
	if slices.ContainsFunc(t.published, func(r *relation) bool { return !r.complete }) {
		d.warnf("%s will differ from its source, because the option publish omits some of its changes", t)
	}
	return nil
}

func (d *definer) create(ctx context.Context, namespace string, t *table) error {
	if err := d.provideSchema(ctx, namespace); err != nil {
		return err
	}
	var parts []string
	var columns []*column
	for i := range t.Columns {
		c := &t.Columns[i]
		if c.Generated {
			continue
		}
		part, err := d.definitionOf(ctx, c)
		if err != nil {
			return err
		} else if c.NotNull {
			part += " NOT NULL"
		}
		parts, columns = append(parts, part), append(columns, c)
	}
	if t.Key != nil {
		parts = append(parts, "PRIMARY KEY ("+joined(t.keyNames(), localIdent)+")")
	}
	if err := d.x.Exec(ctx, "CREATE TABLE "+sqlquote.Qualified(namespace, t.Name)+" ("+strings.Join(parts, ", ")+")"); err != nil {
		return err
	}
	t.Local = d.x.Catalog().TableNamed(namespace, t.Name).ID
	return d.copyDefaults(ctx, t, columns)
}

func (d *definer) provideSchema(ctx context.Context, namespace string) error {
	if d.x.Catalog().HasNamespace(namespace) {
		return nil
	}
	return d.x.Exec(ctx, "CREATE SCHEMA "+sqlquote.Ident(namespace))
}

func (d *definer) checkExisting(ctx context.Context, local *catalog.Table, t *table) error {
	c := d.x.Catalog()
	refuse := func(why string) *problem.Error {
		return connector.Stopf("%s exists, and %s", local.QualifiedName(), why).WithHint(existingHint)
	}
	switch feeder := c.Objects().Feeder(local.ID); {
	case feeder != nil && feeder.ID != d.owner.ID:
		return refuse("follows " + feeder.String())
	case local.Kind != catalog.Shared || local.Derived != nil:
		return refuse("is not an ordinary table")
	case c.GroupOf(log.Partition{Table: local.ID}) != 1:
		return refuse("is not in the first Raft group")
	case !hasKey(local, t):
		return refuse("does not have the source's replica identity (" + strings.Join(t.keyNames(), ", ") + ") as its primary key")
	}
	if owner := c.OwnerOf(local.Object()); !isAdministrator(c, owner) {
		if !d.attended { // anybody who can create a table could get the rows of a future one
			return refuse("belongs to " + owner).WithHint("drop it, or make an administrator its owner and check its privileges")
		}
		d.warnf("the existing table %s belongs to %s, who can read its rows", local.QualifiedName(), owner)
	}
	if err := d.checkTypes(local, t); err != nil {
		return err
	}
	return d.x.Removals(ctx, local, func(mutation.Mutation) error { return refuse("has rows") })
}

// checkTypes warns of the columns of an existing table that may round values. Those of its key must not.
func (d *definer) checkTypes(local *catalog.Table, t *table) error {
	for _, c := range t.Columns {
		place, ok := local.Schema().Column(localName(c.Name))
		if !ok || !mayRound(local.Schema().Columns[place].Type, c) {
			continue
		}
		if slices.Contains(t.Key, c.Number) {
			return connector.Stopf("%s exists, and its column %s does not have the type %s", local.QualifiedName(), c.Name, c.Local).WithHint(existingHint)
		}
		d.warnf("column %s of %s does not have the source's type %s, so its values may be rounded", c.Name, local.QualifiedName(), c.Local)
	}
	return nil
}

// mayRound reports whether a type can accept a value of a column, and store another one.
func mayRound(own datum.Type, c column) bool {
	t := pgvalue.Of(own.WithoutDomain())
	name := t.Spell(t.Modifier())
	if t.IsArray() {
		t = t.Element()
		name = t.Spell(t.Modifier()) + "[]"
	}
	if t.Held.Kind.IsInteger() || strings.HasPrefix(c.Local, "text") || c.Enum != nil { // the input of an integer has no fraction
		return false
	}
	return name != c.Local && !strings.HasPrefix(name, "numeric[") && name != "numeric" && t.Held.Kind != datum.Text
}

// isAdministrator reports whether a role can read all tables in any case.
func isAdministrator(c *catalog.Catalog, name string) bool {
	role := c.Rights().Role(name)
	return name == rights.Root || role != nil && role.Superuser
}
