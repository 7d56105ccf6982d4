package bind

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// from binds an item of FROM. As in DuckDB, every subquery is lateral: s has the items to its left.
func (b *block) from(f *parse.Relation, s *scope) relation {
	switch {
	case f.Left != nil:
		return b.join(f, s)
	case b.Policy != nil:
		return b.policyTable(f)
	case f.Function != nil:
		return b.renamed(b.tableFunction(f, s), f)
	case f.Query != nil:
		b.derived = f.Query
		return b.renamed(b.typed(b.query(f.Query, s)), f)
	case s.view != nil && len(f.Columns) > 0:
		refuse("a view renames the columns of a table")
	}
	return b.renamed(b.named(f.Table, f.Alias, s), f)
}

func (b *binder) renamed(r relation, f *parse.Relation) relation {
	names := f.Columns
	for i := range r.columns {
		c := &r.columns[i]
		c.table = f.Alias
		if f.Alias != f.Table.Name {
			c.schema = ""
		}
		if len(names) > 0 && !c.hidden {
			c.name, names, b.Plain = names[0], names[1:], false
		}
	}
	if len(names) > 0 && !b.Standing {
		refuse("%s has fewer columns than names", f.Alias)
	}
	return r
}

// named binds a table, a view or a query of WITH.
func (b *binder) named(name parse.TableName, alias string, s *scope) (r relation) {
	for at := s; at != nil && name.Namespace == ""; at = at.parent {
		if at.with != nil && sameName(at.with.Alias, name.Name) {
			return b.expand(at)
		}
	}
	namespace := cmp.Or(name.Namespace, s.namespace)
	if namespace == hosted.Namespace && b.Hosted != nil && b.Hosted(name.Name) != nil {
		r = b.hostedRelation(b.Hosted(name.Name))
	} else if v := b.Catalog.StoredView(namespace, name.Name); v != nil {
		r = b.storedView(v, alias)
	} else {
		t, err := b.Catalog.Table(namespace, name.Name)
		if err != nil && (namespace == catalog.SystemNamespace || namespace == "information_schema") {
			refuse("%s is a system table", name)
		}
		check(err)
		r = b.table(t, s.view)
	}
	for i := range r.columns {
		r.columns[i].schema = namespace
	}
	if s.view == nil {
		return r
	}
	for _, use := range s.view.Uses { // a view does not see the columns that were added later
		if use.Namespace == namespace && use.Name == name.Name {
			r.columns = slices.DeleteFunc(r.columns, func(c column) bool { return !c.hidden && !slices.Contains(use.Columns, c.name) })
		}
	}
	return r
}

func (b *binder) table(t *catalog.Table, within *catalog.StoredView) (r relation) {
	if t.Kind == catalog.Stream && !b.Standing && !b.Streams {
		refuse("%s is a stream", t.QualifiedName())
	}
	add := func(name string, t datum.Type, hidden bool) {
		r.columns = append(r.columns, column{name: name, id: b.newColumn(t), hidden: hidden})
	}
	for i, c := range t.Schema().Columns {
		add(c.Name, c.Type, c.Hidden)
		b.Fields[r.columns[i].id].Trimmed = c.Trimmed
		if j := slices.IndexFunc(r.columns, func(o column) bool { return sameName(o.name, c.Name) }); j < i {
			r.columns[i].exact, r.columns[j].exact = true, true
		}
	}
	for _, f := range plan.SystemFields {
		add(f.Name, f.Type, true)
	}
	scan := &plan.Scan{Table: t, Within: within, Columns: r.ids()}
	b.addIndexes(scan)
	b.Scans, r.Node = append(b.Scans, scan), plan.New(scan)
	return r
}

func (b *binder) storedView(v *catalog.StoredView, alias string) relation {
	if b.View == nil {
		refuse("%s is a view that is not materialized", v.Name)
	}
	q, err := b.View(v, alias)
	check(err)
	r := b.typed(b.query(q, &scope{namespace: v.Home, view: v}))
	if !slices.EqualFunc(r.columns, v.Columns, func(c column, of catalog.ViewColumn) bool { return c.name == "" || sameName(c.name, of.Source) }) {
		refuse("the view %s has other columns than its query", v.QualifiedName())
	}
	for i, c := range v.Columns {
		r.columns[i].name = c.Name
	}
	r.add(&plan.Barrier{})
	return r
}

func (b *block) join(f *parse.Relation, s *scope) relation {
	b.Plain = false
	left := b.from(f.Left, s)
	right := b.from(f.Right, s.child(left.columns))
	j := &plan.Join{On: b.using(f, &left, &right)}
	columns := slices.Concat(left.columns, right.columns)
	j.On = append(j.On, b.conditions(b.within(s.child(columns)).bind(f.On))...)
	if f.AsOf {
		right, j.On = b.asOf(f, right, j.On), nil
	}
	if (f.Full || f.Preserved == f.Right) && right.Free.Overlaps(left.Produces) {
		refuse("it has a lateral RIGHT or FULL JOIN")
	}
	if f.Preserved == f.Right {
		left, right = right, left
	}
	switch {
	case f.Full:
		j.Kind = plan.Full
	case f.Preserved != nil:
		j.Kind = plan.Left
	}
	r := relation{plan.New(j, left.Node, right.Node), columns}
	for i := 0; f.Full && i < len(f.Using); i++ { // either side can be missing
		equal, _ := j.On[i].Node.(expr.Binary)
		r.columns[find(r.columns, f.Using[i])].id = b.project(&r, expr.Call{Name: "coalesce", Args: []expr.Node{equal.L, equal.R}})
	}
	return r
}

// using returns the conditions of USING, and merges the names of their columns.
func (b *block) using(f *parse.Relation, left, right *relation) (on []*plan.Condition) {
	for _, name := range f.Using {
		i, j := find(left.columns, name), find(right.columns, name)
		if f.Full && !b.Stored || i < 0 || j < 0 || !b.Standing && !b.Fields[left.columns[i].id].Type.Equal(b.Fields[right.columns[j].id].Type) {
			refuse("it has USING in a FULL JOIN, or for columns of different types")
		}
		other := &right.columns[j]
		on = append(on, b.conditions(expr.Binary{Op: "=", L: plan.Ref(left.columns[i].id), R: plan.Ref(other.id)})...)
		other.merged = true
		if f.Preserved == f.Right || f.Full {
			left.columns[i].merged = true
			left.columns = slices.Insert(left.columns, i, column{name: other.name, id: other.id})
		}
	}
	return on
}
