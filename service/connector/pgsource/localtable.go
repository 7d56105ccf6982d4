package pgsource

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/feed"
	"kalamlog.dev/kalam/service/connector"
)

const definitionHint = "drop what prevents it, run ALTER SUBSCRIPTION ... ENABLE and create that again; or omit the table or column from the publication"

// definer gives the tables in Kalam the definitions that they have in the source.
type definer struct {
	*settings
	x        *feed.Transaction
	owner    *connector.Connector
	attended bool // an administrator sees the warnings
	warnf    func(format string, args ...any)
}

// save stores the description of a table with the commit.
func (d *definer) save(t *table) error {
	m, err := itemOf(d.owner, t).Put(d.x.Catalog(), t)
	d.x.Attach(m)
	return err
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
	next.Local = old.Local
	name, err := d.nameOf(next)
	if err != nil {
		return err
	}
	rekeys := !slices.Equal(old.Key, next.Key)
	if rekeys && old.Key != nil {
		err = d.rekey(ctx, next, name, "DROP CONSTRAINT "+sqlquote.Ident(d.x.Catalog().TableByID(next.Local).PrimaryKeyName()))
	}
	for _, action := range d.columnActions(old, next) {
		if err == nil {
			err = d.x.Exec(ctx, "ALTER TABLE "+name+" "+action)
		}
	}
	for i := 0; err == nil && i < len(next.Columns); i++ {
		err = d.alterColumn(ctx, name, next, old.columnNumbered(next.Columns[i].Number), &next.Columns[i], emptied)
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

// columnActions returns the actions of ALTER TABLE that drop and rename columns.
func (d *definer) columnActions(old, next *table) []string {
	var drops, parked, actions []string
	for _, was := range old.Columns {
		c, name := next.columnNumbered(was.Number), sqlquote.Ident(was.Name)
		switch {
		case !d.has(next, was.Name):
			continue
		case c == nil || was.Generated != c.Generated || c.Generated && was.Formula != c.Formula:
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
	return slices.Concat(drops, parked, actions)
}

// alterColumn follows the type and the NOT NULL of a column of t. was may be nil.
func (d *definer) alterColumn(ctx context.Context, name string, t *table, was, c *column, emptied bool) error {
	if was == nil || c.Generated || was.Generated || !d.has(t, c.Name) {
		return nil
	}
	alter := func(action string) error {
		return d.x.Exec(ctx, "ALTER TABLE "+name+" ALTER COLUMN "+sqlquote.Ident(c.Name)+" "+action)
	}
	if was.NotNull && !c.NotNull {
		if err := alter("DROP NOT NULL"); err != nil {
			return err
		}
	}
	retype := func() error {
		if !emptied {
			return alter("TYPE " + c.Local)
		}
		if err := alter("DROP DEFAULT"); err != nil {
			return err
		}
		return alter("TYPE " + c.Local + " USING " + sqlquote.Ident(c.Name) + "::text::" + c.Local)
	}
	switch {
	case was.Local == c.Local:
		return nil
	case isNumber(was.Local) && isNumber(c.Local): // among other types, a policy could get another meaning
		return d.x.Retype(ctx, t.Local, c.Name, retype)
	}
	return retype()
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
		case c.Generated && was != nil && was.Formula == c.Formula && was.Generated: // it was omitted
		case c.Collated:
			d.warnf("the generated column %s of %s is omitted: it depends on a collation", c.Name, t)
		case c.Generated:
			if err := d.x.Try(ctx, add+" GENERATED ALWAYS AS ("+c.Default+") STORED"); err != nil {
				d.warnf("the generated column %s of %s is omitted: %s", c.Name, t, messageOf(err))
			}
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
	message, _ := connector.Describe(err)
	return message
}
