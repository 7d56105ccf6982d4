package function

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// setBody sets the options and the body of a new routine.
func (s definer) setBody(r *routinedef.Routine, st *pg.CreateFunctionStmt) error {
	if r.Atomic = st.SqlBody != nil; r.Atomic {
		r.Language = "sql"
	}
	quoted := slices.ContainsFunc(st.Options, func(n *pg.Node) bool { return n.GetDefElem().Defname == "as" })
	switch err := cmp.Or(s.setOptions(r, st.Options), checkLanguage(r)); {
	case err != nil:
		return err
	case quoted && r.Atomic:
		return invalid("duplicate function body specified")
	case !quoted && !r.Atomic:
		return invalid("no function body specified")
	}
	for _, n := range statementsOf(st.SqlBody) {
		text, err := s.bind(r, n)
		if err != nil {
			return err
		}
		r.Body += " " + text + ";\n"
	}
	return nil
}

func checkLanguage(r *routinedef.Routine) error {
	switch {
	case r.Language == "":
		return invalid("no language specified")
	case r.Language != "sql" && r.Language != "plpgsql":
		return problem.New(problem.Unsupported, "language %q is not supported", r.Language).
			WithHint("use sql or plpgsql; to run code in another language when rows change, use a queue and a worker")
	case r.Atomic && r.Language != "sql":
		return invalid("inline SQL function body only valid for language SQL")
	case r.Atomic && slices.ContainsFunc(r.Params, func(p routinedef.Param) bool { return p.Type.IsPolymorphic() }):
		return invalid("SQL function with unquoted function body cannot have polymorphic arguments")
	case r.Result.Builtin == "trigger" && r.Language == "sql":
		return invalid("SQL functions cannot return type trigger")
	case r.Result.Builtin == "trigger" && len(r.Params) > 0:
		return invalid("trigger functions cannot have declared arguments").WithHint("use TG_NARGS and TG_ARGV")
	}
	return nil
}

// statementsOf returns the statements of an unquoted body, with SELECT in place of RETURN.
func statementsOf(n *pg.Node) (all []*pg.Node) {
	switch {
	case n.GetReturnStmt() != nil:
		return []*pg.Node{selectOf(n.GetReturnStmt().Returnval)}
	case n.GetList() == nil && n.GetNode() != nil:
		return []*pg.Node{n}
	}
	for _, item := range n.GetList().GetItems() {
		all = append(all, statementsOf(item)...)
	}
	return all
}

func selectOf(value *pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: &pg.SelectStmt{TargetList: []*pg.Node{pg.MakeResTargetNodeWithVal(value, -1)}}}}
}

// bind prints a statement whose names are resolved when r is created. It qualifies them, and makes r
// depend on their objects.
func (s definer) bind(r *routinedef.Routine, n *pg.Node) (string, error) {
	v, local := s.View(), map[string]bool{}
	use := func(u catalog.Use) []*pg.Node {
		r.AddUse(u)
		r.NamesUses = true
		namespace, name, _ := v.Catalog.Used(u)
		return []*pg.Node{pg.MakeStrNode(v.Schema(namespace)), pg.MakeStrNode(name)}
	}
	pgsql.Visit(n, func(x *pg.CommonTableExpr) { local[x.Ctename] = true })
	pgsql.Visit(n, func(x *pg.RangeVar) {
		if u := v.Catalog.UseNamed(v.Find(x.Schemaname, x.Relname), x.Relname); u != (catalog.Use{}) && !local[x.Schemaname+x.Relname] {
			x.Schemaname, _ = object.Name(use(u))
		}
	})
	pgsql.Visit(n, func(x *pg.LockingClause) { pgsql.Visit(x, func(locked *pg.RangeVar) { locked.Schemaname = "" }) })
	pgsql.Visit(n, func(x *pg.TypeName) {
		if t, err := v.RoutineType(x, r.Object); err == nil && t.Builtin == "" && t.List == (x.ArrayBounds != nil) {
			x.Names = use(r.Uses[t.Use])
		}
	})
	pgsql.Visit(n, func(x *pg.FuncCall) {
		schema, name := object.Name(x.Funcname)
		if all := v.Objects(r.Kind, schema, name); len(all) == 1 && name != r.Name && (schema != "" || !pgcatalog.IsBuiltinFunction(name)) {
			x.Funcname = use(catalog.Use{Object: all[0].ID})
		}
	})
	pgsql.RenameSequences(n, func(name parse.TableName) string {
		if q := v.Catalog.Sequence(v.Find(name.Namespace, name.Name), name.Name); q != nil && !identity.IsTemporary(q.Namespace) {
			return parse.QuotedName(v.Schema(q.Namespace), q.Name)
		}
		return ""
	})
	empty, _ := pg.Parse("") // for the version, which Deparse checks
	return pg.Deparse(&pg.ParseResult{Version: empty.GetVersion(), Stmts: []*pg.RawStmt{{Stmt: n}}})
}

// planned is a catalog that has not been proposed yet.
type planned struct{ catalog *catalog.Catalog }

func (p planned) Catalog() *catalog.Catalog { return p.catalog }

// checkBody validates the body of r, which c contains. A dump may have a body that needs a later object, or that a
// change of a table has invalidated. That is only a warning in Kalam's dialect, which lacks check_function_bodies.
func (s definer) checkBody(ctx context.Context, c *catalog.Catalog, r *routinedef.Routine) error {
	on, err := s.Local.Settings.Show("check_function_bodies", s.Settings)
	if err != nil || on == "off" && !r.Atomic {
		return err
	}
	inner := *s.Call
	inner.Definitions = planned{c.Private()}
	err = s.Routines.Check(ctx, &inner, c.Objects().ByID(r.ID))
	outdated := object.IsMissing(err) && !r.Atomic || problem.Is(err, problem.UnknownFunction) ||
		problem.Is(err, problem.UnknownColumn) || problem.Is(err, problem.TypeMismatch) || problem.Is(err, problem.InvalidDefinition)
	if (s.Native || on == "off") && outdated {
		s.Summary.Warnings = append(s.Summary.Warnings, fmt.Sprintf("%s cannot run yet: %s", r.QualifiedName(), problem.As(err).Message))
		return nil
	}
	return err
}
