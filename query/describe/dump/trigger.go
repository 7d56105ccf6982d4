package dump

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
)

// TriggerText has the parts of CREATE TRIGGER whose spelling depends on the reader.
type TriggerText struct {
	Quote                      func(string) string
	Table, Function, Condition string
}

// Action returns the last clause of the definition of g.
func (x TriggerText) Action(g *triggerdef.Trigger) string {
	var args []string
	for _, arg := range g.Args {
		args = append(args, sqlquote.String(arg))
	}
	return "EXECUTE FUNCTION " + x.Function + "(" + strings.Join(args, ", ") + ")"
}

// Definition returns the statement that creates g. t is its table, or nil for a view.
func (x TriggerText) Definition(t *catalog.Table, g *triggerdef.Trigger) string {
	var columns []string
	for _, place := range g.Places(t) {
		columns = append(columns, x.Quote(t.Schema().Columns[place].Name))
	}
	events := strings.Replace(strings.Join(triggerdef.Names(g.Events), " OR "), "UPDATE", "UPDATE"+when(columns != nil, " OF ")+strings.Join(columns, ", "), 1)
	return "CREATE " + when(g.Constraint, "CONSTRAINT ") + "TRIGGER " + x.Quote(g.Object.Name) + " " + g.Timing() + " " + events + " ON " + x.Table +
		when(g.Constraint, when(!g.Deferrable, " NOT")+" DEFERRABLE INITIALLY "+when(g.Deferred, "DEFERRED")+when(!g.Deferred, "IMMEDIATE")) +
		when(g.OldTable+g.NewTable != "", " REFERENCING") + x.transition("OLD", g.OldTable) + x.transition("NEW", g.NewTable) +
		" FOR EACH " + g.Level() + when(x.Condition != "", " WHEN ("+x.Condition+")") + " " + x.Action(g)
}

func (x TriggerText) transition(kind, name string) string {
	if name == "" {
		return ""
	}
	return " " + kind + " TABLE AS " + x.Quote(name)
}

var triggerStates = map[string]string{triggerdef.Disabled: "DISABLE", triggerdef.Replica: "ENABLE REPLICA", triggerdef.Always: "ENABLE ALWAYS"}

func (s *Script) trigger(o *catalog.Object) (name string, _ error) {
	t, relation := s.Catalog.TableByID(o.Table), o.View
	if t != nil {
		relation = t.Name
	}
	g, err := triggerdef.Decode(o)
	if relation == "" || err != nil {
		return "", err
	}
	if o.Name == triggerdef.KeysDisabled {
		s.warnf("the foreign keys of %s are disabled; the statements enable them", t.QualifiedName())
		return "", nil
	}
	x := TriggerText{Quote: sqlquote.Ident, Table: sqlquote.Qualified(o.Namespace, relation), Function: g.Builtin, Condition: g.Condition(t, sqlquote.Ident)}
	if f := g.Function(s.Catalog); f != nil {
		x.Function = sqlquote.Qualified(f.Namespace, f.Name)
	}
	s.addf("%s", x.Definition(t, g))
	if state := triggerStates[g.Enabled]; state != "" {
		s.addf("ALTER TABLE %s %s TRIGGER %s", x.Table, state, x.Quote(o.Name))
	}
	return "TRIGGER " + x.Quote(o.Name) + " ON " + x.Table, nil
}
