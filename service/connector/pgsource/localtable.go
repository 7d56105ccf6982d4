package pgsource

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/feed"
	"kalamlog.dev/kalam/service/connector"
)

const definitionHint = "remove the obstacle and run ALTER SUBSCRIPTION ... ENABLE, or omit the table or column from the publication"

// definer gives the tables in Kalam the definitions that they have in the source.
type definer struct {
	*settings
	x     *feed.Transaction
	owner *connector.Connector
	warnf func(format string, args ...any)
}

// save stores the description of a table with the commit.
func (d *definer) save(t *table) error {
	m, err := itemOf(d.owner, t.OID).Put(d.x.Catalog(), t)
	d.x.Attach(m)
	return err
}

// provide creates the table for t, or takes over an empty one of its name. It sets t.Local.
func (d *definer) provide(ctx context.Context, t *table) (err error) {
	namespace := d.namespace(t.Schema)
	if existing := d.x.Catalog().TableNamed(namespace, t.Name); existing != nil {
		t.Local, err = existing.ID, d.checkExisting(ctx, existing, t)
	} else if err = d.create(ctx, namespace, t); err == nil {
		t.Local = d.x.Catalog().TableNamed(namespace, t.Name).ID
	}
	if err == nil {
		err = d.addColumns(ctx, nil, t)
	}
	if err != nil {
		return connector.Explain(err, "cannot follow table "+t.String(), cmp.Or(hintOf(err), definitionHint))
	}
	return d.save(t)
}

func hintOf(err error) string { return cmp.Or(problem.As(err), new(problem.Error)).Hint }

func (d *definer) create(ctx context.Context, namespace string, t *table) error {
	var parts []string
	for _, c := range t.Columns {
		if c.Generated {
			continue
		}
		if parts = append(parts, sqlquote.Ident(c.Name)+" "+c.Local); c.NotNull {
			parts[len(parts)-1] += " NOT NULL"
		}
	}
	if t.Key != nil {
		parts = append(parts, "PRIMARY KEY ("+joined(t.keyNames(), sqlquote.Ident)+")")
	}
	if err := d.provideSchema(ctx, namespace); err != nil {
		return err
	}
	name := sqlquote.Qualified(namespace, t.Name)
	if err := d.x.Exec(ctx, "CREATE TABLE "+name+" ("+strings.Join(parts, ", ")+")"); err != nil {
		return err
	}
	for i := range t.Columns {
		d.copyDefault(ctx, name, t, &t.Columns[i])
	}
	return nil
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
		return connector.Stopf("%s exists, and %s", local.QualifiedName(), why).WithHint("drop or rename it, or choose another schema with the option schema")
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
	case feeder != nil: // the source has replaced the table
		return nil
	}
	return d.x.Removals(ctx, local, func(mutation.Mutation) error { return refuse("has rows") })
}

// hasKey reports whether a table stores its rows by the key of t.
func hasKey(local *catalog.Table, t *table) bool {
	if local.HasHiddenKey() {
		return t.Key == nil
	}
	s, names := local.Schema(), t.keyNames()
	return len(s.Key) == len(names) && !slices.ContainsFunc(s.Key, func(i int) bool { return !slices.Contains(names, s.Columns[i].Name) })
}

// local returns the table in Kalam that follows t.
func local(c *catalog.Catalog, t *table) (*catalog.Table, error) {
	if found := c.TableByID(t.Local); found != nil {
		return found, nil
	}
	return nil, connector.Stopf("the table that follows %s has received another primary key", t).
		WithHint("restore the key, and run ALTER SUBSCRIPTION ... COPY")
}

func (d *definer) nameOf(t *table) (string, error) {
	found, err := local(d.x.Catalog(), t)
	if err != nil {
		return "", err
	}
	return sqlquote.Qualified(found.Namespace, found.Name), nil
}

// has reports whether the table that follows t has a column.
func (d *definer) has(t *table, name string) bool {
	return slices.Contains(d.x.Catalog().TableByID(t.Local).Schema().ColumnNames(), name)
}

// alter changes the table of old to the columns of next, which takes its place. If emptied is set, the
// table has no rows, and can get any types and another key.
func (d *definer) alter(ctx context.Context, old, next *table, emptied bool) error {
	next.Local, next.Copied = old.Local, old.Copied
	name, err := d.nameOf(next)
	if err != nil {
		return err
	}
	rekeys := !slices.Equal(old.Key, next.Key)
	if rekeys && old.Key != nil {
		err = d.rekey(ctx, next, name, "DROP CONSTRAINT "+sqlquote.Ident(d.x.Catalog().TableByID(next.Local).PrimaryKeyName()))
	}
	for _, action := range d.columnActions(old, next, emptied) {
		if err == nil {
			err = d.x.Exec(ctx, "ALTER TABLE "+name+" "+action)
		}
	}
	if err == nil {
		err = d.addColumns(ctx, old, next)
	}
	if err == nil && rekeys && next.Key != nil {
		err = d.rekey(ctx, next, name, "ADD PRIMARY KEY ("+joined(next.keyNames(), sqlquote.Ident)+")")
	}
	if err == nil && !hasKey(d.x.Catalog().TableByID(next.Local), next) {
		err = connector.Stopf("its rows cannot be stored by the new key")
	}
	if err != nil {
		return connector.Explain(err, "cannot follow a change of the definition of "+next.String(), definitionHint)
	}
	return d.save(next)
}

// rekey runs an action that can replace the table with one of another ID.
func (d *definer) rekey(ctx context.Context, t *table, name, action string) error {
	before := d.x.Catalog().TableByID(t.Local)
	err := d.x.Exec(ctx, "ALTER TABLE "+name+" "+action)
	if err == nil {
		t.Local = d.x.Catalog().TableNamed(before.Namespace, before.Name).ID
	}
	return err
}

// columnActions returns the actions of ALTER TABLE for the columns that old already has.
func (d *definer) columnActions(old, next *table, emptied bool) []string {
	var drops, parked, actions []string
	for _, was := range old.Columns {
		c, name := next.columnNumbered(was.Number), sqlquote.Ident(was.Name)
		switch {
		case !d.has(next, was.Name):
			continue
		case c == nil || was.Generated != c.Generated:
			drops = slices.Insert(drops, 0, "DROP COLUMN "+name) // generated columns usually follow their inputs
			continue
		case c.Name != was.Name && old.columnNamed(c.Name) != nil: // columns may exchange their names
			temporary := fmt.Sprint("kalam_renamed_", c.Number)
			parked, name = append(parked, "RENAME COLUMN "+name+" TO "+temporary), temporary
		}
		if c.Name != was.Name {
			actions = append(actions, "RENAME COLUMN "+name+" TO "+sqlquote.Ident(c.Name))
		}
	}
	for _, c := range next.Columns {
		was, column := old.columnNumbered(c.Number), "ALTER COLUMN "+sqlquote.Ident(c.Name)
		if was == nil || c.Generated || was.Generated || !d.has(next, was.Name) {
			continue
		}
		if was.NotNull && !c.NotNull {
			actions = append(actions, column+" DROP NOT NULL")
		}
		if was.Local != c.Local && emptied {
			actions = append(actions, column+" DROP DEFAULT", column+" TYPE "+c.Local+" USING "+sqlquote.Ident(c.Name)+"::text::"+c.Local)
		} else if was.Local != c.Local {
			actions = append(actions, column+" TYPE "+c.Local)
		}
	}
	return slices.Concat(drops, parked, actions)
}

// addColumns adds the columns that the table lacks, and follows the defaults that differ from those of
// old, which may be nil.
func (d *definer) addColumns(ctx context.Context, old, t *table) error {
	name, err := d.nameOf(t)
	for i := 0; err == nil && i < len(t.Columns); i++ {
		c, was := &t.Columns[i], old.columnNumbered(t.Columns[i].Number)
		add := "ALTER TABLE " + name + " ADD COLUMN " + sqlquote.Ident(c.Name) + " " + c.Local
		switch {
		case d.has(t, c.Name):
			if was != nil && (was.Default != c.Default || was.Local != c.Local) {
				d.copyDefault(ctx, name, t, c)
			}
		case c.Generated && was == nil:
			if err := d.x.Try(ctx, add+" GENERATED ALWAYS AS ("+c.Default+") STORED"); err != nil {
				d.warnf("the generated column %s of %s is omitted: %s", c.Name, t, messageOf(err))
			}
		case c.Generated:
		case c.Missing != nil:
			if err = d.x.Exec(ctx, add+" DEFAULT "+sqlquote.String(*c.Missing)); err == nil {
				err = d.x.Exec(ctx, "ALTER TABLE "+name+" ALTER COLUMN "+sqlquote.Ident(c.Name)+" DROP DEFAULT")
			}
			d.copyDefault(ctx, name, t, c)
		default:
			err = d.x.Exec(ctx, add)
			d.copyDefault(ctx, name, t, c)
		}
	}
	return err
}

// copyDefault gives a column the default that it has in the source, if Kalam can evaluate that. It
// matters only after the subscription is dropped.
func (d *definer) copyDefault(ctx context.Context, name string, t *table, c *column) {
	if c.Generated || c.Default == "" && c.Sequence == nil && !d.hasDefault(t, c) {
		return
	}
	var err error
	column, action := sqlquote.Ident(c.Name), "DROP DEFAULT"
	if c.Default != "" {
		action = "SET DEFAULT " + c.Default
	}
	if q := c.Sequence; q != nil {
		namespace := d.namespace(q.Schema)
		create := fmt.Sprintf("CREATE SEQUENCE IF NOT EXISTS %s INCREMENT %d", sqlquote.Qualified(namespace, q.Name), q.Increment)
		if q.Owned {
			create += " OWNED BY " + name + "." + column
		}
		if err = d.provideSchema(ctx, namespace); err == nil {
			err = d.x.Try(ctx, create)
		}
		if c.Default == "" || strings.HasPrefix(c.Default, "nextval(") {
			action = "SET DEFAULT nextval(" + sqlquote.String(sqlquote.Qualified(namespace, q.Name)) + ")"
		}
	}
	if strings.HasPrefix(c.Local, "text") && castLiteral.MatchString(c.Default) { // to a type that Kalam lacks
		action = "SET DEFAULT " + castLiteral.FindStringSubmatch(c.Default)[1]
	}
	if err == nil {
		err = d.x.Try(ctx, "ALTER TABLE "+name+" ALTER COLUMN "+column+" "+action)
	}
	if err != nil {
		d.warnf("the default of column %s of %s is omitted: %s", c.Name, t, messageOf(err))
	}
}

var castLiteral = regexp.MustCompile(`^('(?:[^']|'')*')::[\w." \[\]]+$`)

func (d *definer) hasDefault(t *table, c *column) bool {
	local := d.x.Catalog().TableByID(t.Local)
	if local == nil { // it is being created
		return false
	}
	i, ok := local.Schema().Column(c.Name)
	return ok && local.Schema().Columns[i].Default != nil
}

func messageOf(err error) string {
	if p := problem.As(err); p != nil {
		return p.Message
	}
	return err.Error()
}
