package pgsource

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/write/connectortx"
	"kalamlog.dev/kalam/service/connector"
)

const definitionHint = "drop what prevents it, run ALTER SUBSCRIPTION ... ENABLE and create that again; or omit the table or column from the publication"

// definer gives the tables in Kalam the definitions that they have in the source. It combines actions into few
// statements, because each one stores the table with all of its versions.
type definer struct {
	*settings
	x        *connectortx.Transaction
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

// atomically undoes the statements of f if that fails with a final error.
func (d *definer) atomically(ctx context.Context, f func() error) error {
	before := d.x.Savepoint()
	err := f()
	if connector.IsFinal(err) {
		if err := d.x.RollbackTo(ctx, before); err != nil {
			return fmt.Errorf("undo a definition: %v", err) //nolint:errorlint // it must not count as final
		}
	}
	return err
}

// hasKey reports whether a table stores its rows by the key of t.
func hasKey(local *catalog.Table, t *table) bool {
	if local.HasHiddenKey() {
		return t.Key == nil
	}
	s, names := local.Schema(), t.keyNames()
	return len(s.Key) == len(names) && !slices.ContainsFunc(names, func(name string) bool {
		place, ok := s.Column(localName(name))
		return !ok || !s.IsKey(place)
	})
}

// local returns the table in Kalam that follows t.
func local(c *catalog.Catalog, t *table) (*catalog.Table, error) {
	if found := c.TableByID(t.Local); found != nil {
		return found, nil
	}
	return nil, connector.Stopf("the table that follows %s has received another primary key", t).
		WithHint("restore the key, and run ALTER SUBSCRIPTION ... COPY")
}

// has reports whether the table that follows t has a column of the source.
func (d *definer) has(t *table, name string) bool {
	return slices.Contains(d.x.Catalog().TableByID(t.Local).Schema().ColumnNames(), localName(name))
}

// typeOf returns the type in Kalam of a column, or the zero type if the table lacks it.
func (d *definer) typeOf(t *table, c *column) datum.Type {
	return typeIn(d.x.Catalog().TableByID(t.Local), c)
}

func typeIn(own *catalog.Table, c *column) datum.Type {
	s := own.Schema()
	if place, ok := s.Column(localName(c.Name)); ok {
		return s.Columns[place].Type
	}
	return datum.Type{}
}

// alterSQL returns the statement with some actions for the table that follows t.
func (d *definer) alterSQL(t *table, actions ...string) string {
	return "ALTER TABLE " + nameOf(d.x.Catalog().TableByID(t.Local)) + " " + strings.Join(actions, ", ")
}

// run runs some actions as one statement, which can replace the table with one of another ID.
func (d *definer) run(ctx context.Context, t *table, actions ...string) error {
	if len(actions) == 0 {
		return nil
	}
	before := d.x.Catalog().TableByID(t.Local)
	err := d.x.Exec(ctx, d.alterSQL(t, actions...))
	if err == nil {
		t.Local = d.x.Catalog().TableNamed(before.Namespace, before.Name).ID
	}
	return err
}

// alter changes the table of old to the columns of next, and sets next.Local and next.Seen. If emptied is set, the
// table has no rows, and can get any types and another key.
func (d *definer) alter(ctx context.Context, old, next *table, emptied bool) error {
	next.Local, next.Seen = old.Local, next.seen
	before, err := local(d.x.Catalog(), next)
	if err != nil {
		return err
	}
	readers := readersOf(d.x.Catalog(), before, old, func(was *column) bool {
		now := next.columnNumbered(was.Number)
		return now == nil || now.Local != was.Local
	})
	rekeys := !slices.Equal(old.Key, next.Key)
	if rekeys && old.Key != nil {
		err = d.run(ctx, next, "DROP CONSTRAINT "+sqlquote.Ident(before.PrimaryKeyName()))
	}
	if err == nil {
		err = d.dropAndRename(ctx, old, next)
	}
	if err == nil {
		err = d.alterColumns(ctx, old, next, emptied)
	}
	if err == nil {
		err = d.addColumns(ctx, old, next)
	}
	if err == nil {
		err = d.followRenamedLabels(ctx, old, next)
	}
	if err == nil && rekeys && next.Key != nil {
		err = d.run(ctx, next, "ADD PRIMARY KEY ("+joined(next.keyNames(), localIdent)+")")
	}
	if err == nil && next.Key != nil && d.x.Catalog().TableByID(next.Local).HasHiddenKey() { // ADD keeps it for the sake of the history
		err = d.run(ctx, next, "DROP COLUMN "+catalog.KeyColumn)
	}
	if err == nil && !hasKey(d.x.Catalog().TableByID(next.Local), next) {
		err = connector.Stopf("its rows cannot be stored by the new key")
	}
	hint := definitionHint
	if readers != nil {
		hint += "; the changed columns are read by " + strings.Join(readers, ", ")
	}
	return connector.Explain(err, "cannot follow a change of the definition of "+next.String(), hint)
}

// dropAndRename follows the columns that next has lost or renamed.
func (d *definer) dropAndRename(ctx context.Context, old, next *table) error {
	var drops, parked, direct, late []string
	for _, was := range old.Columns {
		c, name := next.columnNumbered(was.Number), localIdent(was.Name)
		switch {
		case !d.has(next, was.Name):
		case c == nil || was.Generated != c.Generated || c.Generated && (was.Formula != c.Formula || retypesInput(old, next, c)):
			drops = slices.Insert(drops, 0, "DROP COLUMN "+name) // generated columns usually follow their inputs
		case c.Name == was.Name:
		case old.columnNamed(c.Name) != nil: // its new name is not free yet
			temporary := fmt.Sprint("kalam_renamed_", c.Number)
			parked, late = append(parked, "RENAME COLUMN "+name+" TO "+temporary), append(late, "RENAME COLUMN "+temporary+" TO "+localIdent(c.Name))
		default:
			direct = append(direct, "RENAME COLUMN "+name+" TO "+localIdent(c.Name))
		}
	}
	err := d.run(ctx, next, drops...)
	for _, action := range slices.Concat(parked, direct, late) {
		if err == nil {
			err = d.run(ctx, next, action)
		}
	}
	return err
}

// retypesInput reports whether an input of a generated column gets another type in Kalam, or a renamed label.
func retypesInput(old, next *table, c *column) bool {
	return c.attribute != nil && slices.ContainsFunc(c.attribute.Inputs, func(number int) bool {
		was, now := old.columnNumbered(number), next.columnNumbered(number)
		return was != nil && (now == nil || was.Local != now.Local || !includes(now.Labels, was.Labels))
	})
}

// alterColumns follows the types and the NOT NULL of the columns that t has kept.
func (d *definer) alterColumns(ctx context.Context, old, t *table, emptied bool) error {
	var nullable []string
	for i := range t.Columns {
		c, was := &t.Columns[i], old.columnNumbered(t.Columns[i].Number)
		if was == nil || c.Generated || was.Generated || !d.has(t, c.Name) {
			continue
		}
		if was.NotNull && !c.NotNull {
			nullable = append(nullable, "ALTER COLUMN "+localIdent(c.Name)+" DROP NOT NULL")
		}
		if err := d.retype(ctx, t, was, c, emptied); err != nil {
			return err
		}
	}
	return d.run(ctx, t, nullable...)
}

// retype follows the type of a column. In an emptied table, it replaces a column that cannot be converted.
func (d *definer) retype(ctx context.Context, t *table, was, c *column, emptied bool) error {
	current := d.typeOf(t, c)
	if keepsType(was, c, current) {
		return nil
	}
	to, err := d.localTypeOf(ctx, c, current.BaseEnum())
	if err != nil {
		return err
	}
	name := localIdent(c.Name)
	convert := func(cast string) error {
		return d.atomically(ctx, func() error {
			if !emptied {
				return d.run(ctx, t, "ALTER COLUMN "+name+" TYPE "+to)
			}
			if err := d.run(ctx, t, "ALTER COLUMN "+name+" DROP DEFAULT"); err != nil {
				return err
			}
			return d.run(ctx, t, "ALTER COLUMN "+name+" TYPE "+to+" USING "+name+cast+to)
		})
	}
	if err = convert("::text::"); emptied && problem.Is(err, problem.DependentObjects) {
		err = convert("::") // the jobs of a queue have values whose text does not fit, such as 1.50 for an integer
	}
	if emptied && connector.IsFinal(err) && !problem.Is(err, problem.DependentObjects) && d.run(ctx, t, "DROP COLUMN "+name) == nil {
		return nil
	}
	return err
}

// keepsType reports whether a column can keep the type that it has in Kalam.
func keepsType(was, c *column, current datum.Type) bool {
	if own := current.BaseEnum(); own != nil && strings.HasPrefix(c.Local, enumPrefix) {
		return c.Enum.fits(own) && strings.HasSuffix(was.Local, "[]") == strings.HasSuffix(c.Local, "[]")
	}
	return was.Local == c.Local
}

// addColumns adds the columns that the table lacks, and follows the labels and the defaults that differ from those
// of old, which may be nil.
func (d *definer) addColumns(ctx context.Context, old, t *table) error {
	if err := d.followLabels(ctx, t); err != nil {
		return err
	}
	var adds []string
	var generated, defaulted []*column
	for i := range t.Columns {
		c, was := &t.Columns[i], old.columnNumbered(t.Columns[i].Number)
		switch has := d.has(t, c.Name); {
		case c.Generated && !has && (was == nil || !was.Generated || was.Formula != c.Formula || retypesInput(old, t, c)):
			generated = append(generated, c)
		case c.Generated:
		case !has:
			add, err := d.definitionOf(ctx, c)
			if err != nil {
				return err
			} else if c.Missing != nil {
				add += " DEFAULT " + sqlquote.String(*c.Missing)
			}
			adds, defaulted = append(adds, "ADD COLUMN "+add), append(defaulted, c)
		case was != nil && (was.Default != c.Default || was.Local != c.Local):
			defaulted = append(defaulted, c)
		}
	}
	if err := d.run(ctx, t, adds...); err != nil {
		return err
	}
	for _, c := range generated {
		if err := d.addGenerated(ctx, t, c); err != nil {
			return err
		}
	}
	d.warnOfDifferences(old, t)
	return d.copyDefaults(ctx, t, defaulted)
}

// definitionOf returns the name and the type of a new column.
func (d *definer) definitionOf(ctx context.Context, c *column) (string, error) {
	to, err := d.localTypeOf(ctx, c, nil)
	return localIdent(c.Name) + " " + to, err
}

// addGenerated adds a generated column, or warns that its values could differ.
func (d *definer) addGenerated(ctx context.Context, t *table, c *column) error {
	why := t.whyUnlikeValues(c, func(input *column) datum.Type { return d.typeOf(t, input) })
	if why == "" {
		err := d.atomically(ctx, func() error {
			add, err := d.definitionOf(ctx, c)
			if err != nil {
				return err
			}
			return d.run(ctx, t, "ADD COLUMN "+add+" GENERATED ALWAYS AS ("+d.localExpression(t, c.Default)+") STORED")
		})
		if !connector.IsFinal(err) {
			return err
		}
		why = messageOf(err)
	}
	d.warnf("the generated column %s of %s is omitted: %s", c.Name, t, why)
	return nil
}

func messageOf(err error) string {
	message, _ := connector.Describe(err)
	return message
}
