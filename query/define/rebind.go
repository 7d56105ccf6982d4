package define

import (
	"bytes"
	"cmp"
	"context"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/write"
)

// This file stores the checks, indexes, defaults and generated columns that package rebind has bound again.
// A type change is either one change of the catalog, or has steps between which these parts are removed.

// Binder returns the binder for a statement that another package plans.
func (e *Engine) Binder(s *proposal.Definition) *rebind.Binder {
	return (&statement{Definition: s, engine: e}).binder()
}

func (s *statement) binder() *rebind.Binder {
	return &rebind.Binder{Definition: s.Definition, Reads: s.engine.Reads, Derived: s.derived(), Translation: s.engine.Translation}
}

// Rebind makes the dependents of before follow a replaced function or renamed labels. It needs a transaction.
func (e *Engine) Rebind(ctx context.Context, of *proposal.Definition, before *catalog.Catalog, change rebind.Change) error {
	s := &statement{Definition: of, engine: e}
	x := s.Transaction()
	for _, t := range before.Tables() {
		parts := change.Parts(t)
		if len(parts) == 0 {
			continue
		}
		parts, err := s.binder().BindParts(before, x.Catalog(), change, parts, t)
		if err != nil {
			return err
		}
		owner, err := s.binder().Owning(x.Catalog(), parts[0])
		if err != nil {
			return err
		}
		p := &stepper{statement: e.begin(call.Statement{Call: owner, Text: s.Text}, write.Once{}), x: x, name: parse.TableName{Namespace: t.Namespace, Name: t.Name}}
		if err := x.Freeze(ctx, x.Catalog(), p.table()); err != nil {
			return err
		}
		if err := p.restoreParts(ctx, parts); err != nil {
			return err
		}
	}
	apply := func() error { return nil }
	if change.Label != nil && change.Label.Convert != nil {
		apply = change.Label.Convert
	}
	return (&stepper{statement: s, x: x}).rebindReaders(ctx, before, change, apply)
}

// retypesInSteps reports whether an action widens a column on which something depends that one change of
// the catalog cannot adapt.
func (s *statement) retypesInSteps(c *catalog.Catalog, t *catalog.Table, a parse.Alteration) bool {
	if a.Kind != parse.SetType {
		return false
	}
	next := s.retyped(t, a)
	old, place, err := visibleColumn(t.Schema(), a.Name)
	if err != nil || validate.Widening(a.Name, old.Type, next.Schema().Columns[place].Type, t.Schema().IsKey(place)) != nil {
		return false
	}
	change := rebind.Retyped(t, next.Schema())
	return slices.ContainsFunc(change.Parts(t), func(d rebind.Dependent) bool { return d.Kind == rebind.Generated || d.Kind == rebind.Key }) ||
		s.Writer.CanMigrate(t) && slices.ContainsFunc(change.Views(c), func(v *catalog.StoredView) bool { return v.Table != nil })
}

// retyped returns t with the types of some actions, for binding only. It ignores invalid actions.
func (s *statement) retyped(t *catalog.Table, actions ...parse.Alteration) *catalog.Table {
	next, schema := t.Copy(), t.Schema().Next()
	next.Versions = append(slices.Clip(t.Versions), schema)
	for _, a := range actions {
		column, _, missing := visibleColumn(schema, a.Name)
		to, err := s.columnType(a.Column.Type)
		if missing == nil && err == nil {
			a.Column.Type = to
			column.Type, column.Spelling = to, s.spelling(a.Column)
		}
	}
	return next
}

// retype applies consecutive type changes, between which the dependents need not bind.
func (p *stepper) retype(ctx context.Context, actions []parse.Alteration) error {
	before, t := p.x.Catalog(), p.table()
	next := p.retyped(t, actions...)
	change := rebind.Retyped(t, next.Schema())
	for _, a := range actions {
		change = change.Converting(t, t.Schema().Spelling(a.Name))
	}
	parts, err := p.binder().BindParts(before, before, change, change.Parts(t), next)
	if err != nil {
		return call.At(err, actions[0].Position)
	}
	return p.rebindReaders(ctx, before, change, func() error {
		p.rebinds = true
		defer func() { p.rebinds = false }()
		err := p.removeParts(ctx, parts)
		for i := 0; err == nil && i < len(actions); i++ {
			err = call.At(p.apply(ctx, actions[i]), actions[i].Position)
		}
		if err != nil {
			return err
		}
		if err := p.restoreParts(ctx, parts); err != nil {
			return err
		}
		return p.unhideKey(ctx, t, change.Views(before))
	})
}

// rebindReaders calls apply, and makes the views, queues, policies and triggers follow it.
func (p *stepper) rebindReaders(ctx context.Context, before *catalog.Catalog, change rebind.Change, apply func() error) error {
	b := p.binder()
	if err := p.step(ctx, func(d *ddl.Editor) error { return b.SetAside(ctx, d, change) }); err != nil {
		return err
	}
	if err := apply(); err != nil {
		return err
	}
	err := b.Rebind(ctx, before, change, func(f func(*ddl.Editor) error) error { return p.step(ctx, f) })
	p.warnings = append(p.warnings, b.Warnings...)
	return err
}

func (p *stepper) removeParts(ctx context.Context, parts []rebind.Dependent) error {
	if len(parts) == 0 {
		return nil
	}
	a := ddl.Alter(p.table())
	for _, d := range parts {
		switch d.Kind {
		case rebind.Check:
			_ = a.DropCheck(d.Name) // the table has it
		case rebind.Default:
			_ = a.SetDefault(d.Name, nil)
		case rebind.Generated:
			place, _ := a.Schema().Column(d.Name)
			a.SetExpression(place, nil)
		case rebind.Index:
			a.RemoveIndex(d.Name)
		case rebind.Key:
			a.DropKeys(func(k *catalog.Key) bool { return k.Name == d.Name })
		case rebind.Policy, rebind.View: // these are not parts
		}
	}
	return p.step(ctx, func(d *ddl.Editor) error { return d.ReplaceTable(a.Table(), p.Now).Err() })
}

// restoreParts stores parts, and computes the generated columns again before it validates the others.
func (p *stepper) restoreParts(ctx context.Context, parts []rebind.Dependent) error {
	isGenerated := func(d rebind.Dependent) bool { return d.Kind == rebind.Generated }
	generated := slices.DeleteFunc(slices.Clone(parts), func(d rebind.Dependent) bool { return !isGenerated(d) })
	err := p.storeParts(ctx, generated)
	for i := 0; err == nil && i < len(generated) && !isAppendOnly(p.table()); i++ {
		err = p.regenerate(ctx, generated[i].Name)
	}
	if err != nil {
		return err
	}
	return p.storeParts(ctx, slices.DeleteFunc(slices.Clone(parts), isGenerated))
}

func (p *stepper) storeParts(ctx context.Context, parts []rebind.Dependent) error {
	if len(parts) == 0 {
		return nil
	}
	storing := &stepper{statement: new(*p.statement), x: p.x, name: p.name}
	storing.rebinds, storing.parts = true, parts
	return storing.redefine(ctx, parse.Alteration{Kind: parse.AddKey}) // an action without an effect
}

// regenerate updates the rows in which a generated column differs from its expression, without firing triggers.
func (p *stepper) regenerate(ctx context.Context, name string) error {
	t := p.table()
	if !authorize.For(p.x.Catalog(), p.Caller).ShowsAllRows(t) {
		return problem.New(problem.Forbidden, "%s holds the rows of other users too: only administrators may rewrite them", t.QualifiedName())
	}
	place, _ := t.Schema().Column(name)
	differs := expr.Binary{Op: "IS DISTINCT FROM", L: expr.Column{Name: name}, R: t.PartNode(catalog.KeyPart{Expr: t.Schema().Columns[place].Generated.Expr})}
	terms := p.x.Terms(p.Call)
	terms.Backfill = true
	return p.engine.Writes.Update(ctx, p.Statement, terms, nil, parse.Update{Table: p.name, Set: []parse.Set{{Column: name}}, Where: differs}, new(result.Buffer))
}

// bindParts adapts the parts of t that the actions have left to the new types of their columns.
func (a *alteration) bindParts(c *catalog.Catalog, t *catalog.Table, actions []parse.Alteration) (err error) {
	parts := a.parts
	if !a.rebinds {
		change, next := rebind.Retyped(t, a.Schema()), a.Table()
		parts = slices.DeleteFunc(change.Parts(t), func(d rebind.Dependent) bool { return !isKept(d, next, actions) })
		parts, err = a.binder().BindParts(c, c, change, parts, next)
	}
	for i := 0; err == nil && i < len(parts); i++ {
		err = a.storePart(c, parts[i])
	}
	if err != nil {
		return err
	}
	return a.bindWholeRows(c, t)
}

// bindWholeRows adapts the parts with whole rows to the new columns of t. As in PostgreSQL, it validates no check.
func (a *alteration) bindWholeRows(c *catalog.Catalog, t *catalog.Table) error {
	if slices.Equal(t.Schema().ColumnNames(), a.Schema().ColumnNames()) {
		return nil
	}
	next := a.Table()
	parts := rebind.WholeRows.Parts(next)
	if len(parts) == 0 {
		return nil
	}
	trial := withoutReaders(c, t)
	if err := trial.ReplaceTable(next, a.Now).Apply(); err != nil {
		return err
	}
	if err := a.binder().RenameInBodies(trial, c, a.rename); err != nil { // the functions of the parts may name the column
		return err
	}
	for _, d := range parts {
		bound, err := a.binder().BindParts(trial.Catalog, trial.Catalog, rebind.WholeRows, []rebind.Dependent{d}, next)
		switch {
		case problem.As(err) != nil:
			a.warnings = append(a.warnings, rebind.FormerRowsWarning(d.String(), t.QualifiedName()))
			continue
		case err == nil && bound == nil:
			continue
		case err == nil && d.Kind == rebind.Check:
			_, err = a.putCheck(bound[0])
		case err == nil:
			err = a.storePart(c, bound[0])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isKept reports whether next has a part of the earlier definition, and no action has defined it anew.
func isKept(d rebind.Dependent, next *catalog.Table, actions []parse.Alteration) bool {
	has := func(kinds ...parse.AlterationKind) bool {
		return slices.ContainsFunc(actions, func(a parse.Alteration) bool { return a.Name == d.Name && slices.Contains(kinds, a.Kind) })
	}
	switch d.Kind {
	case rebind.Check:
		return !has(parse.DropConstraint) && slices.ContainsFunc(next.Checks, func(k catalog.Constraint) bool { return k.Name == d.Name })
	case rebind.Index:
		return next.Index(d.Name) != nil
	case rebind.Default:
		return !has(parse.SetDefault, parse.DropColumn)
	case rebind.Generated, rebind.Key: // these need steps
	case rebind.Policy, rebind.View: // these are not parts
	}
	return false
}

// storePart replaces a part, or adds it again.
func (a *alteration) storePart(c *catalog.Catalog, d rebind.Dependent) error {
	e := d.Expressions[0]
	switch d.Kind {
	case rebind.Check:
		return a.storeCheck(c, d)
	case rebind.Default:
		return a.setDefault(parse.Alteration{Name: d.Name, Column: parse.ColumnDef{Default: e.Node, Source: a.kept(e.Source)}})
	case rebind.Generated:
		place, _ := a.Schema().Column(d.Name)
		g, err := a.generated.generation(a.Schema(), parse.ColumnDef{Name: d.Name, Type: a.Schema().Columns[place].Type, Generated: e.Node, Source: e.Source})
		a.SetExpression(place, g)
		return err
	case rebind.Index:
		ix := *d.Table.Index(d.Name)
		k, err := a.reboundKey(d, ix.Declared)
		if err == nil {
			ix.Declared, ix.Columns = k, columnsIn(a.Schema(), d.Table.Schema(), ix.Columns)
			a.PutIndex(ix, a.Writer.Has(feature.Safeguards))
		}
		return err
	case rebind.Key:
		return a.storeKey(d)
	case rebind.Policy, rebind.View: // these are not parts
	}
	return nil
}

func (a *alteration) storeCheck(c *catalog.Catalog, d rebind.Dependent) error {
	k, err := a.putCheck(d)
	if err == nil && !k.Unproven {
		a.recheck(c, d.Name)
	}
	return err
}

// putCheck is storeCheck without the validation.
func (a *alteration) putCheck(d rebind.Dependent) (k catalog.Constraint, _ error) {
	e := d.Expressions[0]
	compiled, err := a.constraint(a.Table(), a.Schema(), parse.Check{Name: d.Name, Expr: e.Node})
	if err != nil {
		return k, d.Refusal(err)
	}
	k = d.Table.Checks[slices.IndexFunc(d.Table.Checks, func(k catalog.Constraint) bool { return k.Name == d.Name })]
	k.Expr, k.Source = compiled.Expr, a.kept(e.Source)
	stored, missing := a.FindCheck(d.Name)
	if missing != nil {
		return k, a.AddCheck(k)
	}
	*stored = k
	return k, nil
}

// storeKey builds a unique index again, unless the table still has it with the same expressions.
func (a *alteration) storeKey(d rebind.Dependent) error {
	k, err := a.reboundKey(d, d.Table.KeyNamed(d.Name))
	if err != nil {
		return err
	}
	if present := a.Table().KeyNamed(d.Name); present != nil && bytes.Equal(present.Where, k.Where) && reflect.DeepEqual(present.Parts, k.Parts) {
		a.PutKey(*k)
		return nil
	}
	a.DropKeys(func(o *catalog.Key) bool { return o.Name == d.Name && o.Guard == nil })
	k.ID = 0
	a.putUnbuilt(*k)
	return nil
}

// reboundKey returns a copy of old with the expressions of d and the present IDs of its columns.
func (a *alteration) reboundKey(d rebind.Dependent, old *catalog.Key) (*catalog.Key, error) {
	k, t, rest := *old, a.Table(), d.Expressions
	k.Parts, k.Include, k.Sources = slices.Clone(k.Parts), columnsIn(t.Schema(), d.Table.Schema(), k.Include), nil
	encode := func(into *[]byte) error {
		e := rest[0]
		rest = rest[1:]
		if source := a.kept(e.Source); source != nil {
			k.Sources = append(k.Sources, source)
		}
		_, encoded, err := write.StoredForm(t.Schema(), e.Node)
		*into = encoded
		return d.Refusal(cmp.Or(err, a.adaptCasts(t.Schema().Fields(), into)))
	}
	var err error
	if len(rest) > 0 && rest[0].Purpose == pgsql.ForCondition {
		err = encode(&k.Where)
	}
	for i := range k.Parts {
		part := &k.Parts[i]
		if part.Column == 0 {
			err = cmp.Or(err, encode(&part.Expr))
			continue
		}
		place, _ := t.Schema().Column(d.Table.ColumnOf(*part).Name)
		column := write.ColumnPart(t.Schema().Columns[place])
		part.Column, part.Expr = column.Column, column.Expr
	}
	return &k, err
}

// columnsIn returns the IDs in next of some columns of old. A conversion gives a column another ID.
func columnsIn(next, old *row.Schema, ids []uint32) (all []uint32) {
	for _, id := range ids {
		place, _ := next.Column(old.Columns[old.ColumnByID(id)].Name)
		all = append(all, next.Columns[place].ID)
	}
	return all
}

// withReaders calls store, which adds the altered table to d, and makes the readers of t follow its new types.
func (a *alteration) withReaders(ctx context.Context, b *rebind.Binder, d *ddl.Editor, t *catalog.Table, store func() error) error {
	before, change := d.Catalog, rebind.Retyped(t, a.Schema())
	if a.rebinds || len(change.Columns) == 0 {
		return store()
	}
	if err := b.SetAside(ctx, d, change); err != nil {
		return err
	}
	if err := store(); err != nil {
		return err
	}
	return b.Rebind(ctx, before, change, rebind.In(d))
}

// withoutReaders returns an editor in which no materialized view or queue reads t, to try a definition.
func withoutReaders(c *catalog.Catalog, t *catalog.Table) *ddl.Editor {
	d := ddl.Edit(c)
	for _, reader := range c.DerivedFrom(t) {
		d.ReplaceTable(ddl.WithGenerations(reader, func(g *catalog.Generation) { g.Uses, g.Outdated, g.Sources = nil, nil, nil }), 0)
	}
	_ = d.Apply() // d keeps the error
	return d
}

// source returns the source to store with an expression of the statement, or nil.
func (s *statement) source(given *expr.Source) *expr.Source {
	if given.HasFunctions() && s.Writer.Has(feature.Routines) { // it may come from SHOW CREATE
		return given
	}
	if !s.Translated {
		return nil
	}
	return s.kept(given)
}

// kept returns a source if all nodes can store it.
func (s *statement) kept(source *expr.Source) *expr.Source {
	if !s.Writer.Has(feature.Transactions) {
		return nil
	}
	return source
}
