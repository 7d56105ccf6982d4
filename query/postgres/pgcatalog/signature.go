package pgcatalog

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// lastNames returns the last n parts of a qualified name, with "" for those that it lacks.
func lastNames(names []*pg.Node, n int) []string {
	return each(append(make([]*pg.Node, n), names...)[len(names):], func(part *pg.Node) string { return part.GetString_().GetSval() })
}

// RoutineType resolves the type of a parameter or a result, and makes the unfinished routine o depend on it.
func (v *View) RoutineType(n *pg.TypeName, o *catalog.Object) (routinedef.Type, error) {
	names, list := lastNames(n.Names, 3), len(n.ArrayBounds) > 0
	t, err := v.Type(names[1], names[2])
	if n.PctType {
		t, err = v.typeOfColumn(names[0], names[1], names[2])
	} else if routinedef.PseudoTypes[names[2]] != 0 && !list && cmp.Or(names[1], pgCatalog) == pgCatalog {
		return routinedef.Type{Builtin: names[2]}, nil
	}
	if err != nil {
		return routinedef.Type{}, err
	}
	for t.IsArray() && t.Domain == nil && t.Definition().Array == 0 {
		t, list = t.Element(), true
	}
	if name := t.UserName(); name != nil {
		return routinedef.Type{Use: o.AddUse(v.Catalog.UseNamed(name.Namespace, name.Name)), List: list}, nil
	}
	return routinedef.Type{Builtin: t.Definition().Name, List: list}, nil
}

func (v *View) typeOfColumn(schema, relation, column string) (pgvalue.Type, error) {
	r, err := v.Relation(schema, relation)
	if err != nil {
		return pgvalue.Type{}, err
	}
	if i := slices.IndexFunc(r.Columns, func(c Column) bool { return c.Name == column }); i >= 0 {
		return r.Columns[i].Type, nil
	}
	return pgvalue.Type{}, problem.New(problem.UnknownColumn, "column %q of relation %q does not exist", column, relation)
}

// IsOfType reports whether a statement can name r as a FUNCTION, PROCEDURE or ROUTINE.
func IsOfType(r *routinedef.Routine, t pg.ObjectType) bool {
	return t == pg.ObjectType_OBJECT_ROUTINE || r.Procedure == (t == pg.ObjectType_OBJECT_PROCEDURE)
}

// FindRoutine resolves the name of a routine with optional parameter types, as in DROP FUNCTION.
func (v *View) FindRoutine(t pg.ObjectType, n *pg.ObjectWithArgs) (*routinedef.Routine, error) {
	names, noun := lastNames(n.Objname, 2), either(t == pg.ObjectType_OBJECT_PROCEDURE, "procedure", "function")
	name := dotted(names[0], names[1])
	all, err := v.Routines(names[0], names[1])
	if err != nil {
		return nil, err
	}
	if n.ArgsUnspecified {
		return onlyRoutine(slices.DeleteFunc(all, func(r *routinedef.Routine) bool { return !IsOfType(r, t) }), noun, name)
	}
	wanted := &routinedef.Routine{Object: new(catalog.Object)}
	for _, arg := range n.Objargs {
		typ, err := v.RoutineType(arg.GetTypeName(), wanted.Object)
		if err != nil {
			return nil, err
		}
		wanted.Params = append(wanted.Params, routinedef.Param{Mode: routinedef.In, Type: typ})
	}
	name += "(" + v.Printer(wanted).InputTypes(", ") + ")"
	r := withTypesOf(wanted, all)
	if r == nil {
		return nil, problem.New(problem.UnknownFunction, "%s %s does not exist", noun, name)
	}
	return r, when[error](!IsOfType(r, t), problem.New(problem.InvalidDefinition, "%s is not a %s", name, noun).WithState("42809"))
}

// withTypesOf returns the routine that has the inputs of wanted, or else a procedure that has them as
// all its parameters, or nil.
func withTypesOf(wanted *routinedef.Routine, all []*routinedef.Routine) (found *routinedef.Routine) {
	for _, r := range all {
		if r.HasInputsOf(wanted) {
			return r
		}
		if r.Procedure && slices.EqualFunc(r.Params, wanted.Params, func(p, q routinedef.Param) bool { return r.SameType(p.Type, wanted, q.Type) }) {
			found = cmp.Or(found, r)
		}
	}
	return found
}

func onlyRoutine(all []*routinedef.Routine, noun, name string) (*routinedef.Routine, error) {
	switch len(all) {
	case 0:
		return nil, problem.New(problem.UnknownFunction, "could not find a %s named %q", noun, name)
	case 1:
		return all[0], nil
	}
	return nil, problem.New(problem.InvalidValue, "%s name %q is not unique", noun, name).WithState("42725").
		WithHint("Specify the argument list to select the %s unambiguously.", noun)
}

// parseRoutine resolves the text of a regproc or a regprocedure. It returns 0 unless that names one routine.
func (v *View) parseRoutine(text string) uint32 {
	if !v.Catalog.Objects().Any() || parse.CheckDepth(text) != nil {
		return 0
	}
	tree, _ := pg.Parse("DROP ROUTINE " + text) // an error leaves no statement
	if all := tree.GetStmts(); len(all) == 1 && len(all[0].Stmt.GetDropStmt().GetObjects()) == 1 {
		if r, err := v.FindRoutine(pg.ObjectType_OBJECT_ROUTINE, all[0].Stmt.GetDropStmt().Objects[0].GetObjectWithArgs()); err == nil {
			return r.ID
		}
	}
	return 0
}

// Printer returns a Printer that qualifies types only if search_path requires it.
func (v *View) Printer(r *routinedef.Routine) routinedef.Printer {
	builtin := func(t pgvalue.Type) string {
		return either(t.OID == pgvalue.Citext, v.FormatType(t, -1), t.String())
	}
	return routinedef.Printer{Routine: r, Catalog: v.Catalog, Ident: Identifier, BuiltinName: builtin, TypeName: func(namespace, name string) string {
		t, _ := v.Type("", name) // a missing type has no name
		found := t.UserName()
		return either(found != nil && found.Namespace == namespace, Identifier(name), v.Qualified(namespace, name))
	}}
}

// isOnPath reports whether the unqualified name of r finds it, and whether it finds nothing else.
func (v *View) isOnPath(r *routinedef.Routine) (found, alone bool) {
	all, _ := v.Routines("", r.Name) // an error leaves none
	found = slices.ContainsFunc(all, func(other *routinedef.Routine) bool { return other.ID == r.ID })
	return found, found && len(all) == 1
}

// Signature returns the text of r as a regprocedure.
func (v *View) Signature(r *routinedef.Routine) string {
	found, _ := v.isOnPath(r)
	return either(found, Identifier(r.Name), v.Qualified(r.Namespace, r.Name)) + "(" + v.Printer(r).InputTypes(",") + ")"
}
