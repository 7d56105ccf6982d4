package rebind

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// relabelTexts gives routines, triggers and named live queries the new label of an EnumLabel. It
// precedes the conversion of the tables, whose indexes and triggers are then bound again.
func (b *Binder) relabelTexts(d *ddl.Editor, change Change) error {
	l, before := change.Label, d.Catalog
	for _, o := range before.Objects().OfKind(catalog.RoutineObject) {
		if err := b.relabelRoutine(d, l, o); err != nil {
			return err
		}
	}
	for _, o := range before.Objects().OfKind(catalog.TriggerObject) {
		if err := b.relabelTrigger(d, l, o); err != nil {
			return err
		}
	}
	return cmp.Or(b.relabelLiveQueries(d, before, change), d.Apply())
}

// bound applies an EnumLabel to a text. known is false if the text has a constant like the old
// label, and binds cannot tell its type.
func (l *Label) bound(sql string, binds func(string, *catalog.Catalog) bool) (_ string, known bool) {
	var resembles bool
	next := l.constants.Apply(sql, func(variant string, c *catalog.Catalog) bool {
		resembles = true
		return binds(variant, c)
	})
	before := l.constants.Before
	return next, !resembles || l.constants.Both() != before && binds(sql, before)
}

// checkUnrelated is called for an object with a constant of an unknown type. It returns an error if
// the object uses the enum or one of its tables.
func (b *Binder) checkUnrelated(l *Label, o *catalog.Object) error {
	related := func(u catalog.Use) bool {
		return u == catalog.EnumUse(l.whole) ||
			slices.ContainsFunc(l.tables, func(t *catalog.Table) bool { return t.ID == u.Table })
	}
	if !slices.ContainsFunc(o.Uses, related) {
		return nil
	}
	const message = "%s cannot follow the change: it is unknown whether it has the renamed label"
	return problem.New(problem.DependentObjects, message, b.nameOf(l.constants.Before, o)).
		WithHint(refusalHint, o.Kind)
}

func (b *Binder) relabelRoutine(d *ddl.Editor, l *Label, o *catalog.Object) error {
	stored, err := routinedef.Decode(o)
	if err != nil || !hasLiterals(&stored.Definition) {
		return err
	}
	old, both, err := b.bodies(l.constants.Before, l.constants.Both(), o)
	if err != nil {
		return err
	}
	sql, contexts := old.texts()
	was, others := both.texts()
	for i := range sql {
		var known bool
		sql[i], known = l.bound(sql[i], func(variant string, c *catalog.Catalog) bool {
			if c == l.constants.Before {
				return contexts[i].Binds(variant)
			}
			return others[i].Binds(variant)
		})
		if !known {
			err = cmp.Or(err, b.checkUnrelated(l, o))
		}
	}
	if err != nil || slices.Equal(sql, was) {
		return err
	}
	if text := old.store(&stored.Definition, sql); text != "" {
		stored.Follow(text)
	}
	return d.PutObject(*o, &stored.Definition, b.Now).Apply()
}

// conditionQuery returns a query that has the WHEN condition of a trigger of c, and its options.
func (b *Binder) conditionQuery(c *catalog.Catalog, g *triggerdef.Trigger) (string, pgsql.Options) {
	t, o := c.TableByID(g.Object.Table), b.options(c, g.Object.Namespace)
	sql := "SELECT CASE WHEN (" + g.Condition(t, sqlquote.Ident) + "\n) THEN 1 END"
	if t == nil { // the condition of a view has no columns
		return sql, o
	}
	name := parse.QuotedName(o.Catalog.Schema(t.Namespace), t.Name)
	return sql + " FROM " + name + " AS old, " + name + " AS new", o
}

func (b *Binder) relabelTrigger(d *ddl.Editor, l *Label, o *catalog.Object) error {
	g, err := triggerdef.Decode(o)
	if err != nil {
		return err
	}
	next := g.Definition
	next.When = slices.Clone(g.When)
	for i, f := range g.When {
		var known bool
		next.When[i].Text, known = l.bound(f.Text, func(variant string, c *catalog.Catalog) bool {
			trial := *g
			trial.When = slices.Clone(g.When)
			trial.When[i].Text = variant
			sql, options := b.conditionQuery(c, &trial)
			return pgsql.Text{Options: options}.Binds(sql)
		})
		if !known {
			err = cmp.Or(err, b.checkUnrelated(l, o))
		}
	}
	if err != nil || slices.Equal(next.When, g.When) {
		return err
	}
	return d.PutObject(*o, &next, b.Now).Apply()
}

// relabelLiveQueries tries PostgreSQL's dialect also for a query in Kalam's, because only the former
// checks labels. If that fails, the rules for a view apply.
func (b *Binder) relabelLiveQueries(d *ddl.Editor, c *catalog.Catalog, change Change) error {
	l := change.Label
	r := &rebinder{Binder: b, before: c, change: change, columns: l.columns()}
	for _, v := range change.Views(c) {
		r.columns = append(r.columns, l.columnsOfView(v)...)
	}
	return b.editLiveQueries(d, c, catalog.ViewUse{}, func(q *proposal.LiveQuery) bool {
		binds := func(sql string, c *catalog.Catalog) bool {
			return pgsql.Text{Options: b.liveOptions(c, q)}.Binds(sql)
		}
		source, old := q.Source, q.Select().Text
		b.editSource(q, c, c, func(sql string, _, _ pgsql.Options) (string, error) {
			return l.constants.Apply(sql, binds), nil
		})
		sql, known := l.bound(old, binds)
		if !known {
			v := &catalog.StoredView{Query: old, Home: q.Namespace, Uses: usesOf(c, q)}
			sql, _ = r.relabeledView(v) // empty if a constant is unclear
		}
		if sql != "" && sql != old {
			q.SQL = sql
		}
		return sql != "" && sql != old || q.Source != source
	})
}

// usesOf returns the relations of a live query with all of their columns.
func usesOf(c *catalog.Catalog, q *proposal.LiveQuery) (all []catalog.ViewUse) {
	for _, name := range q.Tables() {
		use := catalog.ViewUse{Namespace: name[0], Name: name[1]}
		if t := c.TableNamed(use.Namespace, use.Name); t != nil {
			use.Columns = t.Schema().ColumnNames()
		} else if v := c.StoredView(use.Namespace, use.Name); v != nil {
			for _, column := range v.Columns {
				use.Columns = append(use.Columns, column.Name)
			}
		}
		all = append(all, use)
	}
	return all
}
