package pgsql

import (
	"cmp"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Procedure describes a CALL. The query of its Statement computes the input arguments.
type Procedure struct {
	Routine *catalog.Object
	Columns []pgvalue.Column // of the output parameters
	// Outputs has the names that are given for those, with nil for other expressions.
	Outputs [][]string
}

func (a caller) procedure(f *pg.FuncCall) string {
	if hasSubquery(&pg.Node{Node: &pg.Node_FuncCall{FuncCall: f}}) {
		a.unsupported(f.Location, "a subquery in an argument of CALL")
	}
	a.staging.allowed = true
	r := a.resolve(f, exprTranslator(a).arguments(f, &scope{clause: "CALL arguments"}), true)
	p := &Procedure{Routine: r.Object, Columns: r.Result.Fields}
	for i, param := range r.Params {
		if param.IsOutput() && a.Embedding == nil && strings.HasPrefix(param.Type.Builtin, "reg") {
			a.unsupported(f.Location, "an output parameter of type "+param.Type.Builtin)
		} else if param.IsOutput() {
			p.Outputs = append(p.Outputs, argumentName(f, r.Given[i]))
		}
	}
	if a.out.Procedure = p; len(r.Args) == 0 {
		return ""
	}
	q := &query{targets: each(r.Args, func(x typed) target { return target{typed: embedder(a).held(x), name: "argument"} })}
	q = numerics(a).result(q)
	a.out.Query, a.out.Columns = a.staging.final(q.node()), q.columns()
	return a.out.Query.String()
}

// argumentName returns the name that is the argument at a place, or nil.
func argumentName(f *pg.FuncCall, place int) []string {
	if place < 0 {
		return nil
	}
	switch n := cmp.Or(f.Args[place].GetNamedArgExpr().GetArg(), f.Args[place]); {
	case n.GetParamRef() != nil:
		return []string{"$" + strconv.Itoa(int(n.GetParamRef().Number))}
	case n.GetColumnRef() != nil:
		return words(n.GetColumnRef().Fields)
	}
	return nil
}
