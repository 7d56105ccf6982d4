package ddl

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Renaming replaces a user-defined type in the definitions that have a copy of it or name it.
type Renaming struct {
	// Type is an argument of datum.Type.Map.
	Type func(datum.Type) datum.Type
	// Text renames the type in SQL, whose unqualified names belong to home. It is nil if the name stays.
	Text func(sql, home string) string
	// Definition returns that of a routine or trigger with the new name, or nil if it stays. It may be nil.
	Definition func(*catalog.Object) any

	old, next *datum.Enum // if the type is an enum
}

// RenameEnum gives an enum a new name, and sets r.Type. The materialized views and queues that use it must
// get new generations before the commit.
func (e *Editor) RenameEnum(old *datum.Enum, namespace, name string, r Renaming, now int64) error {
	r = r.OfEnum(old, namespace, name)
	e.check(e.PutEnum(r.next, now).CopyEnumOwner(old, r.next, now).Apply())
	return e.replaceEnum(r, now)
}

// MergeEnum replaces old with an enum that has all of its labels. No materialized view or queue may use old.
func (e *Editor) MergeEnum(old, into *datum.Enum, r Renaming, now int64) error {
	if len(into.Labels) > len(old.Labels) {
		old = new(*old)
		old.Labels, old.Ranks = into.Labels, into.Ranks
		e.check(e.PutEnum(old, now).Apply())
	}
	tables := e.Catalog.Types().TablesWith(old)
	e.check(e.replaceEnum(r.OfEnum(old, into.Namespace, into.Name), now))
	for _, t := range tables { // their copies must be equal to those in plans, also in RenamedFrom
		t = e.Catalog.TableByID(t.ID)
		next := withEnum(t, into, into)
		e.putTable(mutation.Upsert, next, next.Versions[len(t.Versions):], now)
	}
	return e.Apply()
}

// OfEnum returns r with the Type for a new name of an enum.
func (r Renaming) OfEnum(old *datum.Enum, namespace, name string) Renaming {
	next := *old
	next.Namespace, next.Name, next.RenamedFrom = namespace, name, old.String()
	r.Type, r.old, r.next = replacing(old, &next), old, &next
	return r
}

func (e *Editor) replaceEnum(r Renaming, now int64) error {
	e.check(e.RenameType(r, now))
	return e.ReplaceUse(catalog.EnumUse(r.old), catalog.EnumUse(r.next)).DropEnum(r.old).Apply()
}

// RenameType applies r to all tables, policies, views, types, routines and triggers.
func (e *Editor) RenameType(r Renaming, now int64) error {
	for _, t := range e.Catalog.Tables() {
		if next := r.Table(t); differ(e, t, next) {
			next.Revision++
			e.putTable(mutation.Upsert, next, next.Versions[len(t.Versions):], now)
		}
		for _, p := range e.Catalog.Rights().Policies(t.ID) {
			next := *p
			next.Using, next.Check = r.text(p.Using, p.Schema), r.text(p.Check, p.Schema)
			if differ(e, p, &next) {
				e.putEntity(mutation.Upsert, catalog.SystemPolicies, &next)
			}
		}
	}
	for _, o := range e.Catalog.Objects().All() {
		if next := r.object(o); next != o {
			e.PutObject(*next, nil, now)
		}
	}
	return retypeDefinitions(e, r, now).Apply()
}

// object returns o itself unless its definition changes.
func (r Renaming) object(o *catalog.Object) *catalog.Object {
	if r.Definition == nil {
		return o
	}
	if definition := r.Definition(o); definition != nil {
		o = new(*o)
		o.Definition, _ = json.Marshal(definition) //nolint:errchkjson // it has been decoded from JSON
	}
	return o
}

func differ(e *Editor, a, b any) bool { return e.encode(a).Str() != e.encode(b).Str() }

// retypeDefinitions applies r to all views and types.
func retypeDefinitions(e *Editor, r Renaming, now int64) *Editor {
	for _, v := range e.Catalog.StoredViews() {
		if next := r.view(*v); differ(e, v, next) {
			e.CreateView(next, true, v.Created)
		}
	}
	for _, o := range e.Catalog.Types().UserTypes() {
		if _, u := e.Catalog.Types().UserType(o.Namespace, o.Name); u != nil && differ(e, u, r.userType(*u)) {
			e.PutObject(*o, r.userType(*u), now)
		}
	}
	return e
}

func (r Renaming) text(sql, home string) string {
	if r.Text == nil {
		return sql
	}
	return r.Text(sql, home)
}

func (r Renaming) source(s *expr.Source) *expr.Source {
	if s != nil {
		s = new(*s)
		s.SQL = r.text(s.SQL, "")
	}
	return s
}

// expression renames an enum in the casts of an encoded expression over fields. encoded may be nil.
func (r Renaming) expression(encoded []byte, fields []datum.Field) []byte {
	n, err := expr.Decode(encoded)
	if err != nil || r.old == nil {
		return encoded
	}
	changed := false
	n = expr.Rewrite(n, func(n expr.Node) expr.Node {
		cast, _ := n.(expr.Cast)
		if t, _ := operand.ResolveEnum(cast.Type, fields); !r.old.Is(t.BaseEnum()) { // an unknown name is not the enum
			return n
		}
		cast.Type, changed = cast.Type.WithEnum(r.next), true
		return cast
	})
	if changed {
		return expr.Encode(n)
	}
	return encoded
}

// Table returns t after the renaming. That includes the triggers of a dropped table.
func (r Renaming) Table(t *catalog.Table) *catalog.Table {
	a, fields := Alter(t), t.Schema().Fields()
	for i, c := range a.schema.Columns {
		a.schema.Columns[i] = r.column(c, fields)
	}
	a.columns = !reflect.DeepEqual(a.schema.Columns, t.Schema().Columns)
	for i := range a.table.Checks {
		k := &a.table.Checks[i]
		k.Expr, k.Source = r.expression(k.Expr, fields), r.source(k.Source)
		if k.Domain == nil {
			continue
		}
		for _, name := range k.Columns(a.schema) {
			place, _ := a.schema.Column(name)
			k.Domain = &catalog.DomainRule{Domain: a.schema.Columns[place].Type.Alias.Name, Name: k.Domain.Name}
		}
	}
	a.table.Keys = slices.Clone(t.Keys)
	for i, k := range t.Keys {
		a.table.Keys[i] = r.key(*k, fields)
	}
	for _, ix := range a.ownIndexes() {
		if ix.Declared != nil {
			ix.Declared = r.key(*ix.Declared, fields)
		}
	}
	if t.Dropped != nil {
		a.table.Dropped = new(*t.Dropped)
		a.table.Dropped.Objects = nil
		for _, o := range t.Dropped.Objects {
			a.table.Dropped.Objects = append(a.table.Dropped.Objects, r.object(o))
		}
	}
	if t.Derived != nil && r.old != nil {
		return withEnumInPlans(a.Table(), r.old, r.next)
	}
	return a.Table()
}

func (r Renaming) column(c row.Column, fields []datum.Field) row.Column {
	c.Type = c.Type.Map(r.Type)
	if d := c.Default; d != nil {
		c.Default = new(*d)
		c.Default.Expr, c.Default.Source = r.expression(d.Expr, fields), r.source(d.Source)
	}
	if g := c.Generated; g != nil {
		c.Generated = new(*g)
		c.Generated.Inlined = r.source(g.Inlined)
		c.Generated.Source, c.Generated.Expr = r.expression(g.Source, fields), r.expression(g.Expr, fields)
	}
	return c
}

func (r Renaming) key(k catalog.Key, fields []datum.Field) *catalog.Key {
	k.Parts, k.Sources, k.Where = slices.Clone(k.Parts), slices.Clone(k.Sources), r.expression(k.Where, fields)
	for i, p := range k.Parts {
		k.Parts[i].Expr = r.expression(p.Expr, fields)
	}
	for i, s := range k.Sources {
		k.Sources[i] = r.source(s)
	}
	return &k
}

func (r Renaming) view(v catalog.StoredView) *catalog.StoredView {
	v.Query, v.Columns = r.text(v.Query, v.Home), slices.Clone(v.Columns)
	for i := range v.Columns {
		switch c := &v.Columns[i]; {
		case c.Aliased != nil:
			c.Aliased = new(c.Aliased.Map(r.Type))
		case r.old != nil && c.Enum == r.old.String():
			c.Enum, c.Type = r.next.String(), strings.Replace(c.Type, r.old.SQL(), r.next.SQL(), 1)
		}
	}
	return &v
}

func (r Renaming) userType(u catalog.UserType) *catalog.UserType {
	renamed := func(x catalog.DomainExpression) catalog.DomainExpression {
		x.SQL, x.Expr, x.Source = r.text(x.SQL, ""), r.expression(x.Expr, nil), r.source(x.Source)
		return x
	}
	u.Type, u.Checks = u.Type.Map(r.Type), slices.Clone(u.Checks)
	for i, k := range u.Checks {
		u.Checks[i] = renamed(k)
	}
	if u.Default != nil {
		u.Default = new(renamed(*u.Default))
	}
	return &u
}
