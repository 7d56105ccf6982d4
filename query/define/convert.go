package define

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/define/resultcolumn"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// widens reports whether a type change keeps all values, and all entries of keys and indexes.
func (s *statement) widens(c *catalog.Catalog, t *catalog.Table, action parse.Alteration) bool {
	column, _, missing := visibleColumn(t.Schema(), action.Name)
	to, err := s.columnType(action.Column.Type)
	if err != nil || missing != nil {
		return true // alterTable reports it
	}
	return s.canSetType(c, t, action.Name, to) && !narrows(column.Type, to) && !reformats(column.Type, to) &&
		column.Type.IgnoresCase() == to.IgnoresCase()
}

// canSetType reports whether a column can get a type without becoming another column.
func (s *statement) canSetType(c *catalog.Catalog, t *catalog.Table, name string, to datum.Type) bool {
	a := ddl.Alter(t)
	return !s.hasLongValues(t, name) && a.SetType(name, to) == nil && withoutReaders(c, t).ReplaceTable(a.Table(), s.Now).Err() == nil
}

func narrows(from, to datum.Type) bool {
	if from.Elem != nil && to.Elem != nil {
		return narrows(*from.Elem, *to.Elem)
	}
	if m := to.IntervalModifier(); m != 0 {
		return m != from.IntervalModifier()
	}
	return to.Width > 0 && to.Kind != datum.Decimal && (from.Kind != to.Kind || from.Width == 0 || from.Width > to.Width)
}

// converter computes the new value of a column in a row.
type converter = func(datum.Row) (datum.Value, error)

// usingOf returns the expression for the new values of a type change.
func usingOf(a parse.Alteration) expr.Node {
	n := a.Using
	if n == nil {
		n = expr.Column{Name: a.Name}
	}
	n = expr.ForColumn(n, a.Column.Type)
	if resultcolumn.IsBareNumeric(a.Column.Type) {
		return n
	}
	return expr.Cast{X: n, Type: a.Column.Type.Plain()}
}

func (p *stepper) converter(t *catalog.Table, a parse.Alteration) (converter, error) {
	if sql, _ := usingQuery(a); sql != "" {
		return nil, problem.New(problem.Unsupported, "USING cannot call this function, because the rows of %s are converted when they are read", t.QualifiedName())
	}
	n := usingOf(a)
	compile := func() (*expr.Program, error) {
		fixed, err := p.Fix(n)
		if err != nil {
			return nil, err
		}
		return expr.CompileLocal(fixed, t.Fields())
	}
	program, err := compile()
	if err != nil {
		return nil, p.Locate(err)
	}
	if slices.ContainsFunc(program.Columns(), func(i int) bool { return slices.Contains(p.converted, t.Fields()[i].Name) }) {
		return nil, problem.New(problem.Unsupported, "USING cannot read a column that the same statement has converted").WithHint("use two statements")
	}
	random, trims := expr.Calls(n, funckind.Random), p.trims(a.Column)
	return func(r datum.Row) (v datum.Value, err error) {
		if random {
			program, err = compile()
		}
		if err == nil {
			v, err = program.Eval(r)
		}
		if err != nil {
			return v, err
		}
		return drafting.AssignColumn(row.Column{Name: a.Name, Type: a.Column.Type, Trimmed: trims}, v)
	}, program.Misread()
}

// convert rewrites a column, unless its type can be changed in the definition alone.
func (p *stepper) convert(ctx context.Context, a parse.Alteration) error {
	t := p.table()
	_, place, err := visibleColumn(t.Schema(), a.Name)
	if err != nil || a.Using == nil && !p.mustTrim(t.Schema(), a) && p.widens(p.x.Catalog(), t, a) {
		return err
	}
	if a.Column.Type, err = p.columnType(a.Column.Type); err != nil {
		return err
	}
	if isAppendOnly(t) {
		return p.convertAppended(ctx, place, a)
	}
	if err := p.checkUnchanged(ctx, t, place, a); err == nil {
		return p.keepRows(ctx, place, a)
	} else if !errors.Is(err, errChanged) {
		return err
	}
	if !t.Schema().IsKey(place) {
		return p.rewriteColumn(ctx, place, a)
	}
	if !p.mayHideKey(t) {
		return problem.New(problem.Unsupported, "column %q is part of the primary key and cannot be converted", a.Name).
			WithHint("PostgreSQL's dialect can convert it, by copying the table")
	}
	if err := p.hideKey(ctx); err != nil {
		return err
	}
	return p.rewriteColumn(ctx, p.table().Schema().ColumnByID(t.Schema().Columns[place].ID), a)
}

// keepRows follows a conversion that changes no current row. Past versions and the records of open Kafka
// transactions may have other values.
func (p *stepper) keepRows(ctx context.Context, place int, a parse.Alteration) error {
	t := p.table()
	err := p.convertPast(ctx, place, a)
	if err != nil || a.Using == nil || p.table().Schema().Columns[place].ID != t.Schema().Columns[place].ID {
		return err
	}
	stored, _ := p.storedConversion(ctx, t, a) // without one, the values are unknown
	return p.convertStaged(ctx, place, a.Column.Type, stored)
}

var errChanged = errors.New("the conversion changes a value")

// checkUnchanged returns errChanged unless the type only gets wider or gets another length, and every
// row keeps its value.
func (p *stepper) checkUnchanged(ctx context.Context, t *catalog.Table, place int, a parse.Alteration) error {
	if sql, _ := usingQuery(a); sql != "" || ignoresCase(t, a.Name) != a.Column.Type.IgnoresCase() {
		return errChanged
	}
	if p.Local != nil && p.Local.Feeds && !onlyCasts(a.Using) { // a subscription may have removed the rows for a copy
		return errChanged
	}
	value, err := p.converter(t, a)
	if a.Column.Type = a.Column.Type.Plain(); err != nil || !p.widens(p.x.Catalog(), t, a) {
		return cmp.Or(err, errChanged)
	}
	check := unchangedBy(value, t, place, a.Column.Type)
	return p.x.Scan(ctx, t, func(_ mutation.Mutation, r *row.Row) error { return check(r) })
}

// unchangedBy returns a function that fails with errChanged if value differs from a widened column of t.
func unchangedBy(value converter, t *catalog.Table, place int, to datum.Type) func(datum.Row) error {
	return func(r datum.Row) error {
		v, err := value(r)
		widened, failed := datum.CastTyped(r.Column(place), t.Fields()[place].Type, to)
		if to.Kind == datum.JSONB {
			widened, failed = datum.CastExact(r.Column(place), to)
		}
		if err == nil && (failed != nil || !bytes.Equal(datum.AppendValue(nil, v), datum.AppendValue(nil, widened))) {
			return errChanged
		}
		return err
	}
}

// rewriteColumn replaces a column with a new one, and updates every row.
func (p *stepper) rewriteColumn(ctx context.Context, place int, a parse.Alteration) error {
	t := p.table()
	patches := p.x.NewSpool() // the new definition may be unable to read the old values
	defer patches.Close()
	err := p.convertedRows(ctx, t, place, a, patches.Add)
	if err != nil {
		return err
	}
	stored, _ := p.storedConversion(ctx, t, a) // without one, the past values are unknown
	if stored != nil {
		err = p.survey(ctx, t, place, a.Column.Type, stored)
	} else {
		err = p.convertStaged(ctx, place, a.Column.Type, nil)
	}
	if err != nil {
		return err
	}
	return p.replaceColumn(ctx, place, a, stored, func() error {
		version := p.table().Schema().Version
		_, err := p.x.Stream(ctx, func(emit func(mutation.Mutation) error) error {
			return patches.Each(func(m mutation.Mutation) error {
				m.Schema = version
				return emit(m)
			})
		})
		return err
	})
}

// replaceColumn replaces a column with a new one. It calls adaptRows before it restores the keys.
func (p *stepper) replaceColumn(ctx context.Context, place int, a parse.Alteration, stored *row.Conversion, adaptRows func() error) error {
	t := p.table()
	old := t.Schema().Columns[place]
	keys, err := p.suspendKeys(ctx, func(k *catalog.Key) bool { return k.Mentions(t.Schema(), place) })
	if err != nil {
		return err
	}
	if err := p.step(ctx, func(d *ddl.Editor) error {
		c := d.Catalog
		if !p.Writer.Has(feature.Conversions) { // a policy would take the past values for NULL
			d.Add(nil, policy.CheckColumn(c, t, old.Name, false))
		}
		return cmp.Or(d.Err(), d.ReplaceColumn(p.table(), place, a.Column.Type, stored, p.Now),
			p.engine.Reads.CheckColumnChange(ctx, c, t.Namespace, t.Name, []string{old.Name}))
	}); err != nil {
		return err
	}
	if err := adaptRows(); err != nil {
		return err
	}
	next := p.table().Schema()
	for i, k := range keys {
		if k.Table.ID == t.ID {
			keys[i].Key = refolded(ddl.KeyWithColumn(k.Key, old.ID, next.Columns[place].ID), next.Columns[place])
		}
	}
	p.converted = append(p.converted, old.Name)
	return p.restoreKeys(ctx, t, keys)
}
