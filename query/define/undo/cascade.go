package undo

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/define/derived"
)

// This file restores catalog.Dependents. Whatever cannot return with its former meaning gets a warning.

// types restores the enums, and the objects that depend on no relation. Columns can have their types.
func (r *restore) types(t target) error {
	if t.Dropped.Dependents == nil {
		return nil
	}
	for _, e := range t.Dropped.Dependents.Enums {
		if c := r.edit.Catalog; c.HasNamespace(e.Namespace) && c.Enum(e.Namespace, e.Name) == nil {
			r.edit.PutEnum(e, r.Now)
		}
	}
	return cmp.Or(r.edit.Apply(), r.restoreObjects())
}

// dependents restores the views and the objects, and returns the materialized views and queues among them.
func (r *restore) dependents() (tables []target, _ error) {
	for count := -1; count < len(r.views); { // a view can also read one from the record of a later table
		count = len(r.views)
		for _, t := range r.targets {
			for _, v := range t.Dropped.Dependents.AllViews() {
				if r.hasRestored(v) || r.obstacle(t, v) != "" {
					continue
				}
				r.views = append(r.views, r.definitionOf(v).QualifiedName())
				if v.View != nil {
					r.edit.CreateView(v.View, false, v.View.Created)
					r.regrant(t, v.View.Object(), v.View.Object())
				} else {
					old := r.definitionOf(v).Table
					tables = append(tables, target{old, old.Namespace, old.Name})
					r.edit.Add(nil, r.derivedTable(tables[len(tables)-1]))
				}
				if err := r.edit.Apply(); err != nil {
					return nil, err
				}
			}
		}
	}
	err := r.restoreObjects()
	r.warnOfDependents()
	return tables, err
}

// definitionOf returns a dropped view, or nil if it was materialized and has been cleared or restored.
func (r *restore) definitionOf(v catalog.DroppedView) *catalog.StoredView {
	if t := cmp.Or(r.renamed[v.Table], r.before.DroppedTable(v.Table)); t != nil {
		return t.AsView()
	}
	return v.View
}

func (r *restore) hasRestored(v catalog.DroppedView) bool {
	def := r.definitionOf(v)
	return def == nil || slices.Contains(r.views, def.QualifiedName())
}

// obstacle returns why a view from the record of t cannot be restored, or "".
func (r *restore) obstacle(t target, v catalog.DroppedView) string {
	c, def := r.edit.Catalog, r.definitionOf(v)
	switch {
	case !c.HasNamespace(def.Namespace):
		return "its schema was dropped"
	case r.isInForeignSchema(t, def.Namespace):
		return "its schema was created again, and has privileges"
	case c.HasName(def.Namespace, def.Name):
		return "its name is taken"
	case !sameInputs(v.Inputs, inputsOf(c, def)):
		return "what it reads is missing, renamed or changed"
	case def.Table == nil && !survives(r.before, t.Table, def.Owner):
		return "its owner was dropped"
	case def.Table == nil:
		return ""
	case slices.ContainsFunc(def.Table.Dropped.Grants, func(g *rights.Grant) bool { return isOwnership(g, def.Table) && !survives(r.before, def.Table, g.Role) }):
		return "its owner was dropped"
	case slices.ContainsFunc(def.Table.Sources(), func(s catalog.Source) bool { return !hasColumns(c.TableByID(s.Table), s) }):
		return "what it reads is missing, renamed or changed"
	case !r.isCurrent(def.Table) && needsState(def.Table):
		return "it has rows of an earlier query, and may have missed changes"
	}
	return ""
}

// needsState reports whether the plan of t cannot be built again, because it continues an earlier one.
func needsState(t *catalog.Table) bool {
	return t.Derived.IsSwitching() || dataflow.IsExtension(t.Derived.Active.Plan) || !t.AppendsResults() && t.KeepsEarlierRows()
}

func hasColumns(t *catalog.Table, s catalog.Source) bool {
	return t != nil && !slices.ContainsFunc(s.Columns, func(id int64) bool { return id >= 0 && t.Schema().ColumnByID(uint32(id)) < 0 })
}

// isCurrent reports whether a dropped view or queue has missed no change, so that its state is valid. The
// leader reads the changes of topics from their logs.
func (r *restore) isCurrent(t *catalog.Table) bool {
	return !t.Dropped.Unchecked && !slices.ContainsFunc(t.Sources(), func(s catalog.Source) bool {
		if old := r.before.DroppedTable(s.Table); old != nil {
			return old.Dropped.At != t.Dropped.At || old.Derived != nil && !r.isCurrent(old)
		}
		live := r.before.TableByID(s.Table)
		return live == nil || live.Topic == nil
	}) || t.Sources() == nil
}

// derivedTable restores a materialized view or a queue with its rows. If it has missed changes, a view is
// computed again, and a queue or a stream continues with the changes that follow.
func (r *restore) derivedTable(t target) error {
	if err := cmp.Or(r.enums(t), r.table(t)); err != nil || r.isCurrent(t.Table) {
		return err
	}
	now := r.current(t)
	g := *now.Derived.Active
	if !now.AppendsResults() {
		r.warnf("%s is computed again from its sources", t.QualifiedName())
		return r.edit.ReplaceTable(ddl.WithActive(now, &g, nil), r.Now).Err()
	}
	r.warnf("%s has got no rows for the changes of its sources since the drop", t.QualifiedName())
	g.Start = catalog.FromCommit
	return r.edit.ReplaceTable(ddl.WithActive(now, &g, ddl.Freeze(r.edit.Catalog, now)), r.Now).Err()
}

// protect gives a view or queue the row security that its sources would have given it since the drop.
func (r *restore) protect(t target) error {
	if t.Derived != nil {
		r.warnings = append(r.warnings, derived.ProtectRestored(r.Definition, r.edit, r.current(t))...)
	}
	return r.edit.Err()
}

// restoreObjects restores the objects for which all that they depend on exists.
func (r *restore) restoreObjects() error {
	for found := true; found; {
		found = false
		for _, t := range r.targets {
			for _, old := range t.Dropped.Dependents.AllObjects() {
				if r.edit.Catalog.Objects().ByID(old.ID) != nil || !r.canRestore(t, old) {
					continue
				}
				o := *old
				o.Grantees = slices.DeleteFunc(slices.Clone(o.Grantees), func(role string) bool { return !survives(r.before, t.Table, role) })
				if err := r.edit.PutObject(o, nil, r.Now).Apply(); err != nil {
					return err
				}
				found = true
			}
		}
	}
	return nil
}

func (r *restore) canRestore(t target, o *catalog.Object) bool {
	c := r.edit.Catalog
	switch {
	case o.IsConnector(), // its secrets are gone
		o.Namespace != "" && !c.HasNamespace(o.Namespace), c.Objects().HasNamesake(o),
		o.NamesUses && !slices.Equal(t.Dropped.Dependents.Inputs[o.ID], bodyInputs(c, o)),
		o.Owner != "" && r.isInForeignSchema(t, o.Namespace),
		o.Owner != "" && !survives(r.before, t.Table, o.Owner),
		o.View != "" && !slices.Contains(r.views, o.Namespace+"."+o.View),
		o.Table != 0 && c.TableByID(o.Table) == nil,
		o.Kind == catalog.EnumObject && (c.Enum(o.Namespace, o.Name) == nil || r.before.Enum(o.Namespace, o.Name) != nil):
		return false
	}
	return !slices.ContainsFunc(o.Uses, func(u catalog.Use) bool {
		_, _, exists := c.Used(u)
		return !exists
	})
}

// warnOfDependents names the views and objects that are not restored, as far as the caller may know them.
func (r *restore) warnOfDependents() {
	owns := func(t target, role string) bool {
		return r.Caller.Admin || survives(r.before, t.Table, role) && r.before.Rights().IsMember(&r.Caller, role)
	}
	for _, t := range r.targets {
		for _, v := range t.Dropped.Dependents.AllViews() {
			switch def := r.definitionOf(v); {
			case r.hasRestored(v):
			case def.Table == nil && owns(t, def.Owner), def.Table != nil && ownedBy(r.before, &r.Caller, def.Table):
				r.warnf("%s %s is not restored, because %s", def.Noun(), def.QualifiedName(), r.obstacle(t, v))
			default:
				r.warnf("%s is not restored", catalog.HiddenDependent)
			}
		}
		for _, o := range t.Dropped.Dependents.AllObjects() {
			switch {
			case r.edit.Catalog.Objects().ByID(o.ID) != nil, o.Kind == catalog.SchemaObject, o.Kind == catalog.EnumObject:
			case owns(t, o.Owner):
				r.warnf("%s is not restored", o)
			default:
				r.warnf("a %s is not restored", o.Kind)
			}
		}
	}
}
