package triggers

import (
	"cmp"
	"context"
	"math/bits"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/write/trigger"
)

// The values of pg.CreateTrigStmt.Timing other than AFTER.
const (
	timingBefore  = 2
	timingInstead = 64
)

// creation builds a trigger.
type creation struct {
	triggerdef.Trigger
	relation
	s  *object.Statement
	st *pg.CreateTrigStmt

	namesOwner bool // WHEN has the column _user
}

func invalid(format string, args ...any) error {
	return problem.New(problem.InvalidDefinition, format, args...).WithState("42P17")
}

func create(ctx context.Context, s *object.Statement, d *ddl.Editor, st *pg.CreateTrigStmt) error {
	r, err := ownRelation(s, st.Relation)
	if err != nil {
		return err
	}
	c := &creation{s: s, st: st, relation: r}
	c.Object, c.Definition = new(r.newObject(st.Trigname)), triggerdef.Definition{
		Events: triggerdef.Events(st.Events), Before: st.Timing == timingBefore, Instead: st.Timing == timingInstead,
		EachRow: st.Row, Enabled: triggerdef.Origin, Constraint: st.Isconstraint, Deferrable: st.Deferrable, Deferred: st.Initdeferred,
	}
	c.Object.Uses = []catalog.Use{{Table: c.Object.Table}} // until setFunction
	for _, arg := range st.Args {
		c.Args = append(c.Args, arg.GetString_().GetSval())
	}
	if err := c.checkKind(); err != nil {
		return err
	}
	if err := cmp.Or(c.setTransitions(), c.setCondition(ctx), c.setFunction(), c.setColumns(), c.replace()); err != nil {
		return err
	}
	r.invalidateWrites(s, d.Catalog)
	return s.Put(ctx, d, *c.Object, c.Definition)
}

func (c *creation) checkKind() error {
	switch {
	case c.st.Trigname == triggerdef.KeysDisabled:
		return errReserved
	case c.view != nil:
		return c.checkOnView()
	case c.table.Derived != nil || c.table.Topic != nil:
		return c.errNoTriggers()
	case c.Instead:
		return problem.New(problem.InvalidDefinition, "%q is a table", c.table.Name).WithState("42809").WithHint("a table has BEFORE and AFTER triggers")
	case c.EachRow && c.Events&triggerdef.Truncate != 0:
		return problem.New(problem.Unsupported, "TRUNCATE FOR EACH ROW triggers are not supported")
	case c.st.Constrrel != nil:
		return problem.New(problem.Unsupported, "FROM in CREATE CONSTRAINT TRIGGER is not supported").WithHint("omit it; it does not affect when the trigger fires")
	}
	return nil
}

func (c *creation) checkOnView() error {
	switch {
	case c.EachRow && !c.Instead:
		return c.errView("a view cannot have BEFORE or AFTER triggers for each row; use INSTEAD OF")
	case c.Events&triggerdef.Truncate != 0:
		return c.errView("a view cannot have triggers for TRUNCATE")
	case len(c.st.TransitionRels) > 0:
		return c.errView("the triggers of a view cannot have transition tables")
	case c.Instead && !c.EachRow:
		return problem.New(problem.Unsupported, "INSTEAD OF triggers must be FOR EACH ROW")
	case c.Instead && c.st.WhenClause != nil:
		return problem.New(problem.Unsupported, "INSTEAD OF triggers cannot have WHEN conditions")
	case len(c.st.Columns) > 0:
		return problem.New(problem.Unsupported, "the triggers of a view cannot have column lists")
	}
	return nil
}

// replace takes the place of the trigger with the same name, if there is one.
func (c *creation) replace() error {
	o := c.trigger(c.s.View().Catalog, c.Object.Name)
	if o == nil {
		return nil
	}
	old, err := triggerdef.Decode(o)
	if err == nil && (!c.st.Replace || old.Constraint) {
		return problem.New(problem.DuplicateObject, "trigger %q for relation %q already exists", o.Name, c.name)
	}
	c.Object.ID, c.Object.Comment = o.ID, o.Comment
	return err
}

func (c *creation) setFunction() error {
	schema, name := object.Name(c.st.Funcname)
	if trigger.IsBuiltin(name) && (schema == "" || schema == "pg_catalog") {
		return c.setBuiltin(name)
	}
	all, err := c.s.View().Routines(schema, name)
	i := slices.IndexFunc(all, func(r *routinedef.Routine) bool { return len(r.Inputs()) == 0 })
	switch {
	case err != nil:
		return err
	case i < 0 && name == trigger.ModDateTime && c.s.View().Installed(name) != nil:
		return c.setBuiltin(name)
	case i < 0:
		return problem.New(problem.UnknownFunction, "function %s() does not exist", name)
	case all[i].Result.Builtin != "trigger":
		return invalid("function %s must return type trigger", name)
	}
	c.Object.Uses[0] = catalog.Use{Object: all[i].ID}
	return c.s.Checker().RequireExecute(all[i].Object)
}

func (c *creation) setBuiltin(name string) error {
	if c.Builtin = name; c.view != nil {
		return c.errView(name + " needs a BEFORE trigger on a table")
	}
	return nil
}

func (c *creation) column(name string) (*row.Column, error) {
	all := c.table.Schema().Columns
	if i := slices.IndexFunc(all, func(column row.Column) bool { return column.Name == catalog.EscapedName(name) && !column.Hidden }); i >= 0 {
		return &all[i], nil
	}
	return nil, problem.New(problem.UnknownColumn, "column %q of relation %q does not exist", name, c.table.Name)
}

// use adds a dependency, and returns its position.
func (c *creation) use(u catalog.Use) int {
	if !slices.Contains(c.Object.Uses, u) {
		c.Object.Uses = append(c.Object.Uses, u)
	}
	return slices.Index(c.Object.Uses, u)
}

func (c *creation) useColumn(column *row.Column) int {
	return c.use(catalog.Use{Table: c.table.ID, Column: column.Number()})
}

func (c *creation) setColumns() error {
	for _, name := range c.st.Columns {
		column, err := c.column(name.GetString_().GetSval())
		if err != nil {
			return err
		}
		if slices.Contains(c.Columns, c.useColumn(column)) {
			return problem.New(problem.DuplicateColumn, "column %q specified more than once", column.Name)
		}
		c.Columns = append(c.Columns, c.useColumn(column))
	}
	return nil
}

func (c *creation) setTransitions() error {
	for _, n := range c.st.TransitionRels {
		t, word, name, without := n.GetTriggerTransition(), "OLD", &c.OldTable, triggerdef.Insert
		if t.IsNew {
			word, name, without = "NEW", &c.NewTable, triggerdef.Delete
		}
		switch {
		case c.Before && t.IsTable:
			return invalid("only an AFTER trigger can have transition tables")
		case !t.IsTable || c.Events == triggerdef.Truncate || bits.OnesCount8(c.Events) > 1 || len(c.st.Columns) > 0:
			return problem.New(problem.Unsupported, "REFERENCING takes tables, for exactly one of INSERT, DELETE, and UPDATE without columns")
		case c.Events == without:
			return invalid("a trigger for %s has no %s TABLE", triggerdef.Names(without)[0], word)
		case *name != "":
			return invalid("%s TABLE is specified twice", word)
		case t.Name == c.OldTable || t.Name == c.NewTable:
			return invalid("OLD TABLE and NEW TABLE need different names")
		}
		*name = t.Name
	}
	return nil
}
