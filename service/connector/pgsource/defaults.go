package pgsource

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/service/connector"
)

// copyDefaults gives some columns the defaults that they have in the source, if Kalam can evaluate these. They
// matter only after the subscription is dropped.
func (d *definer) copyDefaults(ctx context.Context, t *table, columns []*column) error {
	var actions []string
	var of []*column
	for _, c := range columns {
		if c.Generated || c.Default == "" && c.Sequence == nil && !d.hasDefault(t, c) {
			continue
		}
		action, err := d.defaultAction(ctx, t, c)
		if connector.IsFinal(err) {
			action = d.omitDefault(t, c, err)
		} else if err != nil {
			return err
		}
		actions, of = append(actions, action), append(of, c)
	}
	all := func() error { return d.run(ctx, t, actions...) }
	if err := d.atomically(ctx, all); !connector.IsFinal(err) {
		return err
	}
	for i, action := range actions {
		before := d.x.Savepoint()
		if err := d.run(ctx, t, action); connector.IsFinal(err) {
			actions[i] = d.omitDefault(t, of[i], err)
		} else if err != nil {
			return err
		}
		if err := d.x.RollbackTo(ctx, before); err != nil {
			return err
		}
	}
	return all()
}

// omitDefault warns, and returns the action that leaves a column without a default.
func (d *definer) omitDefault(t *table, c *column, cause error) string {
	d.warnf("the default of column %s of %s is omitted: %s", c.Name, t, messageOf(cause))
	return "ALTER COLUMN " + localIdent(c.Name) + " DROP DEFAULT"
}

// defaultAction returns the action that sets the default of a column. It creates the sequence of that.
func (d *definer) defaultAction(ctx context.Context, t *table, c *column) (action string, err error) {
	action = "DROP DEFAULT"
	if literal := castLiteral.FindStringSubmatch(c.Default); literal != nil && (c.Enum != nil || strings.HasPrefix(c.Local, "text")) {
		action = "SET DEFAULT " + literal[1] // Kalam may lack the type, or have another name for it
	} else if c.Default != "" {
		action = "SET DEFAULT " + d.localExpression(t, c.Default)
	}
	if q := c.Sequence; q != nil {
		name := sqlquote.Qualified(d.namespace(q.Schema), q.Name)
		create := fmt.Sprintf("CREATE SEQUENCE IF NOT EXISTS %s INCREMENT %d", name, q.Increment)
		if q.Owned {
			create += " OWNED BY " + nameOf(d.x.Catalog().TableByID(t.Local)) + "." + localIdent(c.Name)
		}
		if err = d.provideSchema(ctx, d.namespace(q.Schema)); err == nil {
			err = d.x.Try(ctx, create)
		}
		if c.Default == "" || strings.HasPrefix(c.Default, "nextval(") {
			action = "SET DEFAULT nextval(" + sqlquote.String(name) + ")"
		}
	}
	return "ALTER COLUMN " + localIdent(c.Name) + " " + action, err
}

var castLiteral = regexp.MustCompile(`^('(?:[^']|'')*')::[\w." \[\]]+$`)

// localExpression returns an expression of t with the names that the enums of its columns have in Kalam.
func (d *definer) localExpression(t *table, text string) string {
	for i := range t.Columns {
		c := &t.Columns[i]
		if own := d.typeOf(t, c).BaseEnum(); own != nil && c.Enum != nil {
			cast := "'::" + sqlquote.IfNeeded(c.Enum.Schema) + "." + sqlquote.IfNeeded(c.Enum.Name)
			text = regexp.MustCompile(regexp.QuoteMeta(cast)+`(\W|$)`).ReplaceAllString(text, "'::"+strings.ReplaceAll(own.SQL(), "$", "$$")+"${1}")
		}
	}
	return text
}

func (d *definer) hasDefault(t *table, c *column) bool {
	s := d.x.Catalog().TableByID(t.Local).Schema()
	i, ok := s.Column(localName(c.Name))
	return ok && s.Columns[i].Default != nil
}
