// Package triggerdef describes stored triggers, and determines which writes they concern. Package
// query/write/trigger fires them; apply never does.
package triggerdef

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Events is a set of operations.
type Events = uint8

// The stored events have their values in pg_trigger.tgtype.
const (
	Insert Events = 4 << iota
	Delete
	Update
	Truncate
	Move // accompanies an Update that may change primary keys
)

// Names returns the keywords of some events.
func Names(events Events) (names []string) {
	for i, name := range [...]string{"INSERT", "DELETE", "UPDATE", "TRUNCATE"} {
		if events&(Insert<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// The values of Definition.Enabled, as in pg_trigger.tgenabled.
const (
	Origin   = "O"
	Replica  = "R"
	Always   = "A"
	Disabled = "D"
)

// KeysDisabled is the name of a trigger without a function. While a table has it, writes to the table
// neither check foreign keys nor run their actions.
const KeysDisabled = "RI_ConstraintTrigger"

// Definition is that of a catalog.TriggerObject. The first of the object's Uses is its function, and
// columns are given by their positions in Uses.
type Definition struct {
	Events  Events `json:"events"`
	Before  bool   `json:"before,omitempty"`
	Instead bool   `json:"instead,omitempty"` // only on a view
	EachRow bool   `json:"each_row,omitempty"`
	Enabled string `json:"enabled"`

	Columns []int      `json:"columns,omitempty"` // UPDATE OF
	When    []Fragment `json:"when,omitempty"`
	Args    []string   `json:"args,omitempty"`
	Builtin string     `json:"builtin,omitempty"` // the function, if it is not an object

	OldTable string `json:"old_table,omitempty"`
	NewTable string `json:"new_table,omitempty"`

	Constraint bool `json:"constraint,omitempty"`
	Deferrable bool `json:"deferrable,omitempty"`
	Deferred   bool `json:"deferred,omitempty"` // INITIALLY DEFERRED
}

// Fragment is a part of a condition in PostgreSQL's dialect.
type Fragment struct {
	Text   string `json:"text"`
	Column int    `json:"column,omitempty"` // whose name follows, or 0
}

// Trigger is a decoded trigger.
type Trigger struct {
	Definition
	Object *catalog.Object
}

// Decode returns the trigger that o stores.
func Decode(o *catalog.Object) (*Trigger, error) {
	d, err := catalog.DefinitionOf[Definition](o)
	if err != nil {
		return nil, err
	}
	return &Trigger{Definition: *d, Object: o}, nil
}

// On returns the triggers that users have created on a table, sorted by name.
func On(c *catalog.Catalog, table log.TableID) ([]*Trigger, error) {
	return decodeAll(c.Objects().On(table))
}

// OnView returns the triggers of a view, sorted by name.
func OnView(c *catalog.Catalog, v *catalog.StoredView) ([]*Trigger, error) {
	return decodeAll(slices.DeleteFunc(c.Objects().OfKind(catalog.TriggerObject), func(o *catalog.Object) bool { return o.Parent() != v.Object() }))
}

// Replaced returns the operations for which some triggers include an INSTEAD OF trigger.
func Replaced(all []*Trigger) (events Events) {
	for _, g := range all {
		if g.Instead {
			events |= g.Events
		}
	}
	return events
}

func decodeAll(objects []*catalog.Object) (all []*Trigger, _ error) {
	for _, o := range objects {
		if o.Kind != catalog.TriggerObject || o.Name == KeysDisabled {
			continue
		}
		g, err := Decode(o)
		if err != nil {
			return nil, err
		}
		all = append(all, g)
	}
	return all, nil
}

// Named returns a trigger of a table, or nil.
func Named(c *catalog.Catalog, table log.TableID, name string) *catalog.Object {
	for _, o := range c.Objects().On(table) {
		if o.Kind == catalog.TriggerObject && o.Name == name {
			return o
		}
	}
	return nil
}

// Timing returns BEFORE, INSTEAD OF or AFTER.
func (d *Definition) Timing() string {
	switch {
	case d.Before:
		return "BEFORE"
	case d.Instead:
		return "INSTEAD OF"
	}
	return "AFTER"
}

// Level returns ROW or STATEMENT.
func (d *Definition) Level() string {
	if d.EachRow {
		return "ROW"
	}
	return "STATEMENT"
}

// Fires reports whether the trigger is enabled for a value of session_replication_role.
func (d *Definition) Fires(replica bool) bool {
	return d.Enabled == Always || d.Enabled == Replica && replica || d.Enabled == Origin && !replica
}

// Function returns the function of g, or nil if it is built in.
func (g *Trigger) Function(c *catalog.Catalog) *catalog.Object {
	return c.Objects().ByID(g.Object.Uses[0].Object)
}

// Places returns the positions in the schema of t of the columns of UPDATE OF.
func (g *Trigger) Places(t *catalog.Table) (places []int) {
	for _, use := range g.Columns {
		places = append(places, g.place(t, use))
	}
	return places
}

func (g *Trigger) place(t *catalog.Table, use int) int {
	return slices.IndexFunc(t.Schema().Columns, func(c row.Column) bool { return c.Number() == g.Object.Uses[use].Column })
}

// Condition returns WHEN with the present names of the columns of t, or "".
func (g *Trigger) Condition(t *catalog.Table, quote func(string) string) string {
	var sql strings.Builder
	for _, f := range g.When {
		sql.WriteString(f.Text)
		if f.Column > 0 {
			sql.WriteString(quote(catalog.UnescapedName(t.Schema().Columns[g.place(t, f.Column)].Name)))
		}
	}
	return sql.String()
}
