// Package rescale gives a plain numeric column more decimal places when a write needs them.
//
// DuckDB, Parquet and Iceberg have one scale for a column, and 38 digits in all. No scale holds both the
// 28 whole digits that such a column has always accepted and the fraction of a floating-point number.
// A column therefore starts with the former, and trades them for decimal places at most twice. Only its
// definition changes: old rows are cast when they are read, so all of its history must fit.
package rescale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/pgcatalog"
	"kalamlog.dev/kalam/query/pgsql"
	"kalamlog.dev/kalam/query/read"
)

// ErrGrown reports that a column has grown, and that its statement must be planned again.
var ErrGrown = fmt.Errorf("a numeric column has grown: %w", duck.ErrCatalogChanged)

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

// Grower changes columns in the transaction of its statement, whose caller must be root.
type Grower struct {
	*proposal.Definition
	Reads *read.Engine
	// Options returns the context in which stored definitions are translated.
	Options func(*catalog.Catalog) pgsql.Options
}

// Grow locks the table and changes the column, unless another transaction has done so meanwhile.
func (g Grower) Grow(ctx context.Context, n Need) error {
	x, err := g.Transaction(), duck.ErrCatalogChanged
	for errors.Is(err, duck.ErrCatalogChanged) && ctx.Err() == nil {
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
	if err := g.checkValues(ctx, t, &t.Schema().Columns[place], n.To); err != nil {
		return err
	}
	all, err := d.Result()
	if err == nil {
		err = g.Transaction().Define(ctx, c, all)
	}
	if err == nil {
		err = g.followPolicies(ctx, c, t, n.Column)
	}
	if err != nil {
		return err
	}
	return g.followViews(ctx, c, t, n.Column)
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
	return slices.ContainsFunc([]problem.Code{problem.DependentObjects, problem.InvalidDefinition, problem.Unsupported, problem.OutOfRange, problem.TypeMismatch},
		func(code problem.Code) bool { return problem.Is(err, code) })
}

// followViews adapts the views that read a column, directly or indirectly. before is the catalog in
// which it has its old type.
func (g Grower) followViews(ctx context.Context, before *catalog.Catalog, t *catalog.Table, column string) error {
	changed := map[string][]string{t.QualifiedName(): {column}}
	reads := func(u catalog.ViewUse) bool {
		return slices.ContainsFunc(u.Columns, func(name string) bool { return slices.Contains(changed[u.String()], name) })
	}
	for _, v := range slices.Backward(before.DependentViews(t.QualifiedName(), nil)) {
		if !slices.ContainsFunc(v.Uses, reads) {
			continue
		}
		next, err := g.view(ctx, before, *v)
		if err == nil {
			err = proposal.AddTo(ctx, g.Transaction(), proposal.Edited(func(d *ddl.Editor) error { return d.CreateView(next, true, v.Created).Err() }))
		}
		if err != nil {
			return err
		}
		changed[v.QualifiedName()] = v.ColumnNames()
	}
	return nil
}

func (g Grower) view(ctx context.Context, before *catalog.Catalog, v catalog.StoredView) (_ *catalog.StoredView, err error) {
	c, at := g.Transaction().Catalog(), *g.Call
	if v.Query, err = pgsql.RetranslateView(v.Query, g.Options(before), g.Options(c)); err != nil || v.Table != nil {
		return nil, obstacle("%s %s cannot be adapted", v.Noun(), v.QualifiedName())
	}
	at.Namespace = v.Home
	plan, err := g.Reads.Plan(ctx, &at, c, parse.Select{Text: v.Query})
	if err != nil {
		return nil, err
	}
	shown, err := g.Reads.Columns(ctx, &at, plan)
	v.Columns = slices.Clone(v.Columns)
	for _, column := range shown {
		i := slices.IndexFunc(v.Columns, func(o catalog.ViewColumn) bool { return o.Source == column.Source })
		if i >= 0 && strings.HasPrefix(column.Type, "DECIMAL") {
			v.Columns[i].Type = column.Type
		}
	}
	return &v, err
}
