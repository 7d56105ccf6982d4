package pgcatalog

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/describe/dump"
)

// TableOID returns the OID of a table.
func TableOID(t *catalog.Table) uint32 { return tableOID(t) }

// ViewRowType returns the type of the rows of a view, and the OID of the view.
func (v *View) ViewRowType(stored *catalog.StoredView) (pgvalue.Type, uint32) {
	return rowType(stored.Namespace, stored.Name, v.viewColumns(stored)), hashedOID("view", stored.QualifiedName())
}

// triggersOf returns the triggers of a table or a view.
func (s *snapshot) triggersOf(c *class) ([]*triggerdef.Trigger, error) {
	switch {
	case c.table != nil:
		return triggerdef.On(s.Catalog, c.table.ID)
	case c.query != nil:
		return triggerdef.OnView(s.Catalog, c.query)
	}
	return nil, nil
}

// eachTrigger calls f for the triggers of the relations that the caller may know.
func (s *snapshot) eachTrigger(r *rows, f func(*class, *triggerdef.Trigger)) {
	classes := r.classes("rvm")
	if k := r.wanted; k != nil && (k.column == "oid" || k.column == "conname") { // of the constraint of a trigger
		means := func(o *catalog.Object) bool { return k.is(o.ID+1, o.Name) }
		classes = when(slices.ContainsFunc(s.Catalog.Objects().OfKind(catalog.TriggerObject), means), s.classes)
	}
	for _, c := range classes {
		all, err := s.triggersOf(c)
		r.checked(nil, err)
		for _, g := range all {
			f(c, g)
		}
	}
}

// triggerText spells a trigger of t, which is nil for a view.
func (s *snapshot) triggerText(t *catalog.Table, g *triggerdef.Trigger, pretty bool) dump.TriggerText {
	namespace, relation := g.Object.Namespace, g.Object.View
	if t != nil {
		relation = t.Name
	}
	x := dump.TriggerText{Quote: Identifier, Table: s.relationName(namespace, relation), Function: g.Builtin, Condition: g.Condition(t, Identifier)}
	if schema := s.ExtensionQualifier(g.Builtin); schema != "" { // the function is named after its extension
		x.Function = Identifier(schema) + "." + g.Builtin
	}
	if f := g.Function(s.Catalog); f != nil {
		visible := s.Objects(catalog.RoutineObject, "", f.Name)
		x.Function = either(len(visible) > 0 && visible[0].Namespace == f.Namespace, Identifier(f.Name), s.Qualified(f.Namespace, f.Name))
	}
	if x.Condition != "" {
		d := Definition{Kind: TriggerCondition, Source: &expr.Source{SQL: x.Condition}, Pretty: pretty}
		x.Condition = s.restate(s.classIn(namespace, relation), d, pgvalue.Column{Type: pgvalue.Builtin(pgvalue.Bool)})
	}
	if !pretty {
		x.Table = s.Qualified(namespace, relation)
	}
	return x
}

// trigger returns the trigger with an OID if the caller may know it, or nil.
func (s *snapshot) trigger(oid uint32) (g *triggerdef.Trigger) {
	if o := s.Catalog.Objects().ByID(oid); o != nil && o.Kind == catalog.TriggerObject && o.Name != triggerdef.KeysDisabled && !s.hides(o) {
		g, _ = triggerdef.Decode(o) // pg_trigger reports the error
	}
	return g
}

func triggerDefinition(s *snapshot, a arguments) any {
	g := s.trigger(a.oid(0))
	if g == nil {
		return nil
	}
	t := s.Catalog.TableByID(g.Object.Table)
	return s.triggerText(t, g, a.isTrue(1)).Definition(t, g)
}

func pgTrigger(s *snapshot, r *rows) {
	const eachRow, before, instead = 1, 2, 64
	s.eachTrigger(r, func(c *class, g *triggerdef.Trigger) {
		o := g.Object
		r.add("oid", o.ID, "tgrelid", c.oid, "tgname", o.Name, "tgfoid", o.Uses[0].Object, "tgenabled", g.Enabled,
			"tgtype", int(g.Events)|when(g.EachRow, eachRow)|when(g.Before, before)|when(g.Instead, instead),
			"tgconstraint", when(g.Constraint, o.ID+1), "tgdeferrable", g.Deferrable, "tginitdeferred", g.Deferred,
			"tgnargs", len(g.Args), "tgargs", datum.BlobOf([]byte(strings.Join(g.Args, "\x00")+when(len(g.Args) > 0, "\x00"))),
			"tgattr", each(g.Places(c.table), func(place int) int16 { return columnNumber(c.table.Schema(), c.table.Schema().Columns[place].ID) }),
			"tgqual", when(g.When != nil, s.nodeTree(func(s *snapshot, pretty bool) string { return s.triggerText(c.table, g, pretty).Condition }, "trigger", o.ID)),
			"tgoldtable", g.OldTable, "tgnewtable", g.NewTable)
	})
}

// addTriggerConstraints adds the rows of constraint triggers to pg_constraint.
func (s *snapshot) addTriggerConstraints(r *rows) {
	s.eachTrigger(r, func(c *class, g *triggerdef.Trigger) {
		if g.Constraint {
			r.add("oid", g.Object.ID+1, "conname", g.Object.Name, "connamespace", s.schemaOID(c.namespace), "contype", "t", "conrelid", c.oid,
				"condeferrable", g.Deferrable, "condeferred", g.Deferred, "convalidated", true, "conislocal", true, "connoinherit", true,
				"confupdtype", " ", "confdeltype", " ", "confmatchtype", " ")
		}
	})
}

func standardTriggers(s *snapshot, r *rows) {
	type moment struct {
		table                *class
		event, timing, level string
	}
	order := map[moment]int{}
	s.eachTrigger(r, func(c *class, g *triggerdef.Trigger) {
		x, schema := s.triggerText(c.table, g, false), s.Schema(c.namespace)
		for _, event := range triggerdef.Names(g.Events &^ triggerdef.Truncate) {
			at := moment{c, event, g.Timing(), g.Level()}
			order[at]++
			r.add("trigger", standardName{schema, g.Object.Name}, "event_manipulation", event, "event_object_catalog", Database,
				"event_object_schema", schema, "event_object_table", c.name, "action_order", order[at], "action_condition", x.Condition,
				"action_statement", x.Action(g), "action_orientation", at.level, "action_timing", at.timing,
				"action_reference_old_table", g.OldTable, "action_reference_new_table", g.NewTable)
		}
	})
}

func (s *snapshot) triggerDependencies(r *rows) {
	s.eachTrigger(r, func(c *class, g *triggerdef.Trigger) {
		own := address{"pg_trigger", g.Object.ID, 0}
		r.depends(own, c.address(0), "a")
		for _, u := range g.Object.Uses {
			if u.Object != 0 {
				r.depends(own, address{"pg_proc", u.Object, 0}, "n")
			}
		}
	})
}
