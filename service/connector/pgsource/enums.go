package pgsource

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/service/connector"
)

// enumPrefix and the OID of the source's enum stand in column.Local for an enum in Kalam.
const enumPrefix = "enum "

// enum is an enum of the source. One in Kalam can stand for it if it has the same labels in the same order.
// It may have others too, because labels cannot be removed, and a view or a policy may still name them.
type enum struct {
	Schema string   `json:"schema"`
	Name   string   `json:"name"`
	Labels []string `json:"labels"`
}

// fits reports whether adding labels lets own stand for e.
func (e *enum) fits(own *datum.Enum) bool {
	common := slices.DeleteFunc(slices.Clone(e.Labels), func(label string) bool { return !slices.Contains(own.Labels, label) })
	return slices.IsSortedFunc(common, func(a, b string) int { return slices.Index(own.Labels, a) - slices.Index(own.Labels, b) })
}

// localTypeOf returns the type of a column in Kalam, which it creates if necessary. current is the enum that the
// column has so far, or nil.
func (d *definer) localTypeOf(ctx context.Context, c *column, current *datum.Enum) (string, error) {
	if !strings.HasPrefix(c.Local, enumPrefix) {
		return c.Local, nil
	}
	name, err := d.provideEnum(ctx, c.Enum, current)
	if strings.HasSuffix(c.Local, "[]") {
		name += "[]"
	}
	return name, err
}

// provideEnum returns the name of an enum that stands for e. Whoever owns it could change its labels, so that must be
// an administrator. If the name of e is taken, a number follows it.
func (d *definer) provideEnum(ctx context.Context, e *enum, current *datum.Enum) (string, error) {
	const mostNames = 100
	if current != nil && e.fits(current) {
		return current.SQL(), d.addLabels(ctx, e, current)
	}
	namespace := d.namespace(e.Schema)
	if err := d.provideSchema(ctx, namespace); err != nil {
		return "", err
	}
	var refusal error
	for n, name := 2, e.Name; n < mostNames; n, name = n+1, fmt.Sprintf("%.50s_%d", e.Name, n) {
		c := d.x.Catalog()
		own := c.Enum(namespace, name)
		if own != nil {
			if owner := c.Types().EnumOwner(own); e.fits(own) && (owner == nil || isAdministrator(c, owner.Owner)) {
				return own.SQL(), d.addLabels(ctx, e, own)
			}
			continue
		}
		create := "CREATE TYPE " + sqlquote.Qualified(namespace, name) + " AS ENUM (" + joined(e.Labels, sqlquote.String) + ")"
		earlier := refusal
		if refusal = d.x.Try(ctx, create); !connector.IsFinal(refusal) || earlier != nil { // a table or a built-in type may have had the name
			return sqlquote.Qualified(namespace, name), refusal
		}
	}
	return "", connector.Stopf("there is no free name for the enum %s", e.Name)
}

// addLabels adds the labels of e that own lacks.
func (d *definer) addLabels(ctx context.Context, e *enum, own *datum.Enum) error {
	for i, label := range e.Labels {
		own = d.x.Catalog().Enum(own.Namespace, own.Name)
		if slices.Contains(own.Labels, label) {
			continue
		}
		sql := "ALTER TYPE " + own.SQL() + " ADD VALUE " + sqlquote.String(label)
		if next := slices.IndexFunc(e.Labels[i:], func(later string) bool { return slices.Contains(own.Labels, later) }); next >= 0 {
			sql += " BEFORE " + sqlquote.String(e.Labels[i+next])
		}
		if err := d.x.Exec(ctx, sql); err != nil {
			return err
		}
	}
	return nil
}

// followLabels gives the enums of the columns of t the labels that they lack. That includes the enums of a table
// that the user has created.
func (d *definer) followLabels(ctx context.Context, t *table) error {
	for i := range t.Columns {
		c := &t.Columns[i]
		if c.Enum == nil || !d.has(t, c.Name) {
			continue
		}
		if own := d.typeOf(t, c).BaseEnum(); own != nil {
			if err := d.addLabels(ctx, c.Enum, own); err != nil {
				return err
			}
		}
	}
	return nil
}
