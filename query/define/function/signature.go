package function

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// maxParams is PostgreSQL's limit.
const maxParams = 100

var modes = map[pg.FunctionParameterMode]routinedef.Mode{
	pg.FunctionParameterMode_FUNC_PARAM_OUT: routinedef.Out, pg.FunctionParameterMode_FUNC_PARAM_INOUT: routinedef.InOut,
	pg.FunctionParameterMode_FUNC_PARAM_VARIADIC: routinedef.Variadic, pg.FunctionParameterMode_FUNC_PARAM_TABLE: routinedef.Table,
}

func (s definer) setParams(r *routinedef.Routine, st *pg.CreateFunctionStmt) error {
	for _, n := range st.Parameters {
		p, err := s.param(r, n.GetFunctionParameter())
		for _, earlier := range r.Params {
			err = cmp.Or(err, checkOrder(earlier, p, r.Procedure))
		}
		if err != nil {
			return err
		}
		if r.Params = append(r.Params, p); len(r.Inputs()) > maxParams || len(r.Params) > 16*maxParams {
			return invalid("functions cannot have more than %d arguments", maxParams).WithState("54023")
		}
	}
	return nil
}

func (s definer) param(r *routinedef.Routine, n *pg.FunctionParameter) (p routinedef.Param, err error) {
	p.Name, p.Mode = n.Name, cmp.Or(modes[n.Mode], routinedef.In)
	switch p.Type, err = s.View().RoutineType(n.ArgType, r.Object); {
	case err != nil:
	case n.ArgType.Setof:
		err = invalid("functions cannot accept set arguments")
	case p.Type.Builtin == "trigger":
		err = invalid("functions cannot have arguments of type trigger")
	case p.Mode == routinedef.Variadic && !p.Type.List && p.Type.Builtin != "anyarray" && p.Type.Builtin != "anycompatiblearray":
		err = invalid("VARIADIC parameter must be an array")
	case n.Defexpr != nil && !p.IsInput():
		err = invalid("only input parameters can have default values")
	case n.Defexpr != nil:
		p.Default, err = s.defaultOf(r, p.Type, n.Defexpr)
	}
	return p, err
}

// checkOrder verifies that p may follow another parameter.
func checkOrder(earlier, p routinedef.Param, procedure bool) error {
	switch {
	case p.Name != "" && p.Name == earlier.Name && (p.IsInput() && earlier.IsInput() || p.IsOutput() && earlier.IsOutput()):
		return invalid("parameter name %q used more than once", p.Name)
	case earlier.Mode == routinedef.Variadic && (p.IsInput() || procedure):
		return invalid("VARIADIC parameter must be the last input parameter")
	case earlier.Default != "" && p.IsInput() && p.Default == "":
		return invalid("input parameters after one with a default value must also have defaults")
	case earlier.Default != "" && !p.IsInput() && procedure:
		return invalid("procedure OUT parameters cannot appear after one with a default value")
	}
	return nil
}

// defaultOf checks the default of a parameter, and returns its text.
func (s definer) defaultOf(r *routinedef.Routine, t routinedef.Type, n *pg.Node) (text string, err error) {
	pgsql.Visit(n, func(*pg.SubLink) { err = problem.New(problem.Unsupported, "cannot use subquery in DEFAULT expression") })
	pgsql.Visit(n, func(p *pg.ParamRef) { err = invalid("there is no parameter $%d", p.Number).WithState("42P02") })
	if err != nil {
		return "", err
	}
	if text, err = s.bind(r, selectOf(n)); err != nil {
		return "", err
	}
	text = strings.TrimPrefix(text, "SELECT ")
	cast := "::" + r.Printer(s.View().Catalog).Type(t)
	if routinedef.PseudoTypes[t.Builtin] != 0 {
		cast = ""
	}
	if _, err = pgsql.Translate("SELECT ("+text+")"+cast, s.Options); problem.As(err) != nil {
		return "", problem.As(err).At(0)
	}
	if c := n.GetAConst(); (c.GetIsnull() || c.GetSval() != nil) && t.Builtin != "" && t.Builtin != "bpchar" {
		text += cast // as PostgreSQL prints it
	}
	return text, err
}

func (s definer) setResult(r *routinedef.Routine, st *pg.CreateFunctionStmt) error {
	outputs := r.Outputs()
	switch {
	case len(outputs) == 1 && !r.Procedure:
		r.Result = outputs[0].Type
	case len(outputs) > 0:
		r.Result.Builtin = "record"
	case r.Procedure:
		r.Result.Builtin = "void"
	case st.ReturnType == nil:
		return invalid("function result type must be specified")
	}
	if st.ReturnType != nil {
		declared, err := s.View().RoutineType(st.ReturnType, r.Object)
		if err != nil {
			return err
		}
		if len(outputs) > 0 && !r.SameType(declared, r, r.Result) {
			return invalid("function result type must be %s because of OUT parameters", s.View().Printer(r).Type(r.Result))
		}
		r.Result, r.Set = declared, st.ReturnType.Setof
	}
	return checkDetermined(r)
}

// checkDetermined verifies that each polymorphic output has an input of its family.
func checkDetermined(r *routinedef.Routine) error {
	compatible := func(p routinedef.Param) bool { return strings.HasPrefix(p.Type.Builtin, "anycompatible") }
	for _, out := range append(r.Outputs(), routinedef.Param{Type: r.Result}) {
		determines := func(in routinedef.Param) bool { return in.Type.IsPolymorphic() && compatible(in) == compatible(out) }
		if out.Type.IsPolymorphic() && !slices.ContainsFunc(r.Inputs(), determines) {
			return invalid("cannot determine result data type").WithHint("a result of type %s requires a polymorphic input", out.Type.Builtin)
		}
	}
	return nil
}
