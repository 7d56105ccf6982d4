package trigger

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// target is a table with the actions that are enabled for a statement.
type target struct {
	table   *catalog.Table
	schema  string // in PostgreSQL's dialect
	rowType pgvalue.Type
	visible []int     // the columns that are the fields of rowType
	actions []*action // in the order in which they fire

	checked   bool // it has keys that are checked after a statement
	unchecked bool // its foreign keys are disabled
}

// action is a trigger, or the referential action of a foreign key.
type action struct {
	*target
	*triggerdef.Trigger

	name      string
	columns   []int // of UPDATE OF
	condition string
	child     catalog.TableKey // zero for a trigger

	callerRows bool // see routinedef.Definition
}

// referential describes when referential actions run.
var referential = &triggerdef.Trigger{Definition: triggerdef.Definition{Events: triggerdef.Update | triggerdef.Delete, EachRow: true}}

func newTarget(c *catalog.Catalog, table *catalog.Table, replica bool) (*target, error) {
	view := pgcatalog.View{Catalog: c}
	t := &target{
		table: table, schema: view.Schema(table.Namespace), rowType: pgcatalog.RowType(table),
		checked:   c.HasForeignKeys(table.ID) || slices.ContainsFunc(table.Keys, func(k *catalog.Key) bool { return k.Deferrable }),
		unchecked: replica || triggerdef.Named(c, table.ID, triggerdef.KeysDisabled) != nil,
	}
	for i := range table.Schema().Columns {
		if !table.Schema().Columns[i].Hidden {
			t.visible = append(t.visible, i)
		}
	}
	triggers, err := triggerdef.On(c, table.ID)
	for _, g := range triggers {
		if g.Fires(replica) {
			t.actions = append(t.actions, &action{
				target: t, Trigger: g, name: g.Object.Name, columns: g.Places(table), condition: g.Condition(table, sqlquote.Ident),
				callerRows: KeepsCallerRows(c, g),
			})
		}
	}
	for _, child := range c.Referrers(table.ID) {
		if r := child.Key.References; !t.unchecked && child.Key.Guard == nil && (r.OnDelete.Writes() || r.OnUpdate.Writes()) {
			t.actions = append(t.actions, &action{target: t, Trigger: referential, name: triggerdef.KeysDisabled, child: child})
		}
	}
	slices.SortStableFunc(t.actions, func(a, b *action) int { return cmp.Compare(a.name, b.name) })
	return t, err
}

// fields returns the visible values of a row, or nil if there is no row.
func (t *target) fields(values []datum.Value) []datum.Value {
	if values == nil {
		return nil
	}
	fields := make([]datum.Value, len(t.visible))
	for i, place := range t.visible {
		fields[i] = values[place]
	}
	return fields
}

// decode returns the values of an encoded row, or nil if it is empty.
func (t *target) decode(raw []byte) ([]datum.Value, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	r, err := t.table.DecodeRow(raw)
	if err != nil {
		return nil, err
	}
	return r.Values(), nil
}

// withGenerated adds the generated columns that count as assigned together with some others.
func (t *target) withGenerated(assigned []int) []int {
	all := slices.ContainsFunc(t.actions, func(a *action) bool { return a.Before && a.EachRow && a.Events&triggerdef.Update != 0 })
	for _, place := range t.table.GeneratedColumns() {
		if p, err := catalog.CompileGenerated(t.table.Schema(), place); all || err != nil || overlap(p.Columns(), assigned) {
			assigned = append(slices.Clip(assigned), place)
		}
	}
	return assigned
}

func overlap(a, b []int) bool {
	return slices.ContainsFunc(a, func(i int) bool { return slices.Contains(b, i) })
}

// occasion is a moment at which triggers can fire.
type occasion struct {
	op              triggerdef.Events
	before, eachRow bool
	assigned        []int
	old, next       []datum.Value // all columns
	user            datum.Value   // whose rows the transition tables of a statement trigger have, or NULL

	writer *identity.Caller // nil unless the trigger has the privileges of its table's owner instead
}

// concerns reports whether a fires on an occasion for which its condition holds.
func (a *action) concerns(o *occasion) bool {
	return a.Events&o.op != 0 && a.Before == o.before && a.EachRow == o.eachRow &&
		(o.op != triggerdef.Update || a.columns == nil || overlap(a.columns, o.assigned))
}

// isDue reports whether a fires on an occasion.
func (a *action) isDue(ctx context.Context, c *call.Call, o *occasion) (bool, error) {
	switch {
	case !a.concerns(o):
		return false, nil
	case a.condition == "":
		return true, nil
	}
	return c.Routines.Holds(ctx, nested(a.onBehalf(c, o), nil), a.condition, a.data(o))
}

func (a *action) data(o *occasion) *call.Trigger {
	t := &call.Trigger{
		Name: a.name, When: a.Timing(), Level: a.Level(), Op: triggerdef.Names(o.op)[0], Schema: a.schema, Table: a.table.Name,
		RelID: pgcatalog.TableOID(a.table), Args: a.Args, Row: a.rowType, Old: a.fields(o.old), New: a.fields(o.next),
	}
	if a.table.Kind == catalog.User {
		t.Owner = call.Typed{Type: ownerColumn.Type, Value: a.ownerOf(o)}
	}
	return t
}

// nested returns the call for a trigger of the write that c runs.
func nested(c *call.Call, relations []call.Relation) *call.Call {
	if c.Relations == nil && relations == nil && c.Whole == nil {
		return c
	}
	c = new(*c)
	c.Relations, c.Whole = relations, nil
	return c
}

// fire calls the function, and returns the fields of its result or nil.
func (a *action) fire(ctx context.Context, c *call.Call, o *occasion, relations []call.Relation) ([]datum.Value, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if a.Builtin != "" {
		return builtins[a.Builtin](ctx, nested(c, nil), a.data(o))
	}
	f := a.Function(c.Definitions.Catalog())
	if f == nil {
		return nil, problem.New(problem.UnknownFunction, "the function of trigger %q was dropped", a.name)
	}
	c.Local.TriggerDepth++
	defer func() { c.Local.TriggerDepth-- }()
	return c.Routines.Fire(ctx, nested(a.onBehalf(c, o), relations), f, a.data(o))
}

// occasionOf returns the occasion of an AFTER trigger.
func (a *action) occasionOf(e *event) (o occasion, err error) {
	o.op = e.op
	if o.old, err = a.decode(e.before); err == nil {
		o.next, err = a.decode(e.after)
	}
	return o, err
}

func (a *action) fireDeferred(ctx context.Context, c *call.Call, e *event) error {
	o, err := a.occasionOf(e)
	if err == nil {
		_, err = a.fire(ctx, c, &o, nil)
	}
	return err
}
