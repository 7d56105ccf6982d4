// Package rescale gives a plain numeric column more decimal places when a write needs them.
//
// DuckDB, Parquet and Iceberg have one scale for a column, and 38 digits in all. No scale holds both the
// 28 whole digits that such a column has always accepted and the fraction of a floating-point number.
// A column therefore starts with the former, and trades them for decimal places at most twice. Only its
// definition changes: old rows are cast when they are read, so all of its history must fit.
//
// The change normally has a short transaction of its own, which admits the other writers of the table.
// Waiting for them would deadlock, because they may need the same change. Instead, it checks their commits
// in the log, and its own commit expects that there are no further ones. Apply converts the rows of the
// transactions that are still open.
package rescale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/write"
)

// ErrGrown reports that a column has grown, and that its statement must be planned again.
var ErrGrown = fmt.Errorf("a numeric column has grown: %w", restart.ErrCatalogChanged)

// Need is a column that lacks decimal places.
type Need struct {
	Namespace, Table, Column string
	To                       datum.Type // of the elements, if it is an array
}

// InTable adds the table to the error of a translated write if it may be a Need.
func InTable(c *call.Call, table parse.TableName, err error) error {
	if !c.Translated || !problem.HasReason(err, problem.TooManyPlaces) || problem.As(err).Table != "" {
		return err
	}
	p := problem.As(err)
	return p.On(problem.Object{Schema: c.NamespaceOf(table), Table: table.Name, Column: p.Column})
}

// TypeFor returns the plain numeric that has the decimal places whose lack an error reports.
func TypeFor(err error) (_ datum.Type, ok bool) {
	if !problem.HasReason(err, problem.TooManyPlaces) {
		return datum.Type{}, false
	}
	places, _ := strconv.Atoi(problem.As(err).Subject) // 0 if it is unknown
	return datum.GrownTo(places), places > 0 && places <= datum.FineScale
}

// NeedOf returns the growth that would avoid an error, if there is any.
func NeedOf(c *catalog.Catalog, p *problem.Error) (_ Need, ok bool) {
	t := c.TableNamed(p.Schema, p.Table)
	to, ok := TypeFor(p)
	if t == nil || !ok {
		return Need{}, false
	}
	place, ok := t.Schema().Column(p.Column)
	if !ok || t.Schema().Columns[place].Type.HasAlias() || t.Schema().Columns[place].Type.Base().Kind != datum.Decimal {
		return Need{}, false
	}
	return Need{t.Namespace, t.Name, p.Column, to}, true
}

// AdmitsWriters reports whether transactions that have written the table can commit after the change.
// A policy that is translated again would make them fail.
func (n Need) AdmitsWriters(c *catalog.Catalog) bool {
	t := c.TableNamed(n.Namespace, n.Table)
	return t != nil && len(policy.Reading(c, t, n.Column)) == 0
}

// Grower changes a column in the transaction of its statement, whose caller must be root.
type Grower struct {
	*derived.Definer
	// Options returns the context in which stored definitions are translated.
	Options func(*catalog.Catalog) pgsql.Options
	// For is the transaction that needs the change, or nil. Its uncommitted values must fit too.
	For *write.Interactive
	// Checked must not be nil. Later attempts at the same Need should share it.
	Checked Checked
}

// Grow locks the table and changes the column, unless another transaction has done so meanwhile. In a
// context from materializer.Concurrently, the commit must follow at once. It fails with Serialization if
// the table was written in between.
func (g Grower) Grow(ctx context.Context, n Need) error {
	x, err := g.Transaction(), restart.ErrCatalogChanged
	for errors.Is(err, restart.ErrCatalogChanged) && ctx.Err() == nil {
		err = x.Attempt(ctx, func() error { return g.attempt(ctx, x.Catalog(), n) })
	}
	return cmp.Or(ctx.Err(), err)
}

func (g Grower) attempt(ctx context.Context, c *catalog.Catalog, n Need) error {
	t, err := c.Table(n.Namespace, n.Table)
	if err != nil {
		return err
	}
	place, ok := t.Schema().Column(n.Column)
	if !ok {
		return nil
	}
	old := t.Schema().Columns[place].Type
	if n.To = old.Grown(n.To); !n.To.GrownFrom(old) {
		return nil
	}
	d := ddl.Edit(c)
	if err := g.plan(d, t, place, n.To); err != nil { // an obstacle is found before others are blocked
		return err
	}
	if err := g.Transaction().Freeze(ctx, c, t); err != nil {
		return err
	}
	column := bounded{t, place, roomOf(n.To)}
	if err := cmp.Or(column.checkPending(g.For), g.checkValues(ctx, column)); err != nil {
		return err
	}
	all, err := d.Result()
	if err == nil {
		err = g.Transaction().Define(ctx, c, all)
	}
	views := newFollower(g, c)
	if err == nil {
		err = views.followPolicies(ctx, t, n.Column)
	}
	if err == nil {
		err = views.follow(ctx, t, n.Column)
	}
	if err != nil {
		return err
	}
	return g.seal(ctx, column, views)
}

// plan changes the column, and translates the constraints again that have casts for its old type.
func (g Grower) plan(d *ddl.Editor, t *catalog.Table, place int, to datum.Type) error {
	a, name := ddl.Alter(t), t.Schema().Columns[place].Name
	builds, err := renewKeys(d.Catalog, t, a, place)
	if err := cmp.Or(err, a.Grow(place, to), followGenerated(t, a, place, g.Options(d.Catalog))); err != nil {
		return err
	}
	for _, old := range t.Checks {
		if !old.Source.Reads(name) {
			continue
		}
		sql, err := pgsql.RetranslateCheck(old.Source, pgcatalog.RowType(a.Table()), g.Options(d.Catalog))
		if err != nil {
			return obstacle("constraint %q cannot be adapted", old.Name)
		}
		k, _ := a.FindCheck(old.Name) // it is a copy of old
		if k.Expr, err = encode(sql, a.Schema(), func(n expr.Node) expr.Node { return n }); err != nil {
			return err
		}
	}
	return d.ReplaceTable(a.Table(), g.Now).Add(builds, nil).Err()
}

// encode returns the stored form of an expression, after adapt has changed it.
func encode(sql string, s *row.Schema, adapt func(expr.Node) expr.Node) ([]byte, error) {
	n, err := parse.Expr(sql)
	if err != nil {
		return nil, err
	}
	n = adapt(n)
	program, err := expr.Compile(n, s.Fields())
	if err != nil {
		return nil, err
	}
	return expr.Encode(program.ToStore(n)), nil
}

func obstacle(format string, args ...any) error {
	return problem.New(problem.DependentObjects, format, args...)
}

// IsObstacle reports whether an error of Grow means that repeating the write will not help.
func IsObstacle(err error) bool {
	codes := []problem.Code{problem.DependentObjects, problem.InvalidDefinition, problem.Unsupported, problem.OutOfRange, problem.TypeMismatch}
	return errors.Is(err, materializer.ErrOutsideCatalogGroup) || slices.ContainsFunc(codes, func(code problem.Code) bool { return problem.Is(err, code) })
}
