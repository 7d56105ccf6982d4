package parse

import (
	"encoding/hex"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// node translates an expression.
func (t *translator) node(n *pg.Node) (expr.Node, error) {
	if t.policy != nil {
		if x, err := rewritePolicyForm(t, n); x != nil || err != nil {
			return x, err
		}
	}
	switch e := n.GetNode().(type) {
	case *pg.Node_AConst:
		return t.constant(e.AConst)
	case *pg.Node_ColumnRef:
		return t.columnRef(e.ColumnRef)
	case *pg.Node_ParamRef:
		return t.param(e.ParamRef)
	case *pg.Node_AExpr:
		return t.operator(e.AExpr)
	case *pg.Node_BoolExpr:
		return t.boolean(e.BoolExpr)
	case *pg.Node_NullTest:
		return t.nullTest(e.NullTest)
	case *pg.Node_BooleanTest:
		return t.booleanTest(e.BooleanTest)
	case *pg.Node_CaseExpr:
		return t.caseExpr(e.CaseExpr)
	case *pg.Node_TypeCast:
		return t.cast(e.TypeCast)
	case *pg.Node_AArrayExpr:
		elems, err := t.nodes(e.AArrayExpr.Elements)
		return expr.Array{Elems: elems}, err
	case *pg.Node_AIndirection:
		return t.element(e.AIndirection)
	}
	return t.callLike(n)
}

// callLike translates expressions with a syntax of their own that package expr treats as function
// calls.
func (t *translator) callLike(n *pg.Node) (expr.Node, error) {
	switch e := n.GetNode().(type) {
	case *pg.Node_FuncCall:
		return t.call(e.FuncCall)
	case *pg.Node_CoalesceExpr:
		args, err := t.nodes(e.CoalesceExpr.Args)
		return expr.Call{Name: "coalesce", Args: args}, err
	case *pg.Node_MinMaxExpr:
		name := "greatest"
		if e.MinMaxExpr.Op == pg.MinMaxOp_IS_LEAST {
			name = "least"
		}
		args, err := t.nodes(e.MinMaxExpr.Args)
		return expr.Call{Name: name, Args: args}, err
	case *pg.Node_SqlvalueFunction:
		return t.valueFunction(e.SqlvalueFunction)
	case *pg.Node_JsonFuncExpr:
		return t.jsonCall(e.JsonFuncExpr)
	case *pg.Node_SubLink:
		if t.policy != nil {
			return t.policySubquery(e.SubLink)
		}
		if t.relational != nil && !t.single {
			return t.subqueryTerm(e.SubLink)
		}
		t.subquery = true
		return nil, t.unsupported(e.SubLink.Location, "subqueries are not supported here")
	case *pg.Node_GroupingFunc:
		if t.maintained {
			args, err := t.nodes(e.GroupingFunc.Args)
			return expr.Call{Name: GroupingFunction, Args: args}, err
		}
	case *pg.Node_SetToDefault:
		return nil, t.unsupported(e.SetToDefault.Location, "DEFAULT is not allowed here")
	case *pg.Node_CollateClause:
		return nil, t.unsupported(e.CollateClause.Location, "COLLATE is not supported: text is compared by its bytes")
	}
	return nil, problem.New(problem.Unsupported, "an expression of this kind is not supported here")
}

// jsonCall translates json_exists(json, path) and json_value(json, path), for which the grammar has
// a node of its own.
func (t *translator) jsonCall(f *pg.JsonFuncExpr) (expr.Node, error) {
	name := "json_exists"
	if f.Op == pg.JsonExprOp_JSON_VALUE_OP {
		name = "json_value"
	} else if f.Op != pg.JsonExprOp_JSON_EXISTS_OP {
		return nil, t.unsupported(f.Location, "this function of JSON is not supported")
	}
	if len(f.Passing) > 0 || f.Output != nil || f.OnEmpty != nil || f.OnError != nil {
		return nil, t.unsupported(f.Location, "%s takes a value and a path alone", name)
	}
	args, err := t.nodes([]*pg.Node{f.ContextItem.GetRawExpr(), f.Pathspec})
	return expr.Call{Name: name, Args: args}, err
}

func (t *translator) constant(c *pg.A_Const) (expr.Node, error) {
	if c.Isnull {
		return expr.Literal{}, nil
	}
	switch v := c.Val.(type) {
	case *pg.A_Const_Ival:
		return expr.Literal{Value: datum.IntOf(datum.Integer, int64(v.Ival.GetIval()))}, nil
	case *pg.A_Const_Fval:
		return t.number(v.Fval.GetFval(), c.Location)
	case *pg.A_Const_Boolval:
		return expr.Literal{Value: datum.BoolOf(v.Boolval.GetBoolval())}, nil
	case *pg.A_Const_Sval:
		return expr.Literal{Value: datum.TextOf(v.Sval.GetSval())}, nil
	case *pg.A_Const_Bsval:
		return t.bits(v.Bsval.GetBsval(), c.Location)
	}
	return nil, t.unsupported(c.Location, "this literal is not supported")
}

// bits translates X'6869', which is a BLOB. There is no type for bit strings such as B'01'.
func (t *translator) bits(s string, location int32) (expr.Node, error) {
	if digits, ok := strings.CutPrefix(s, "x"); ok {
		if b, err := hex.DecodeString(digits); err == nil {
			return expr.Literal{Value: datum.BlobOf(b)}, nil
		}
	}
	return nil, t.unsupported(location, "bit strings are not supported").WithHint("write a blob as X'6869'")
}

// number translates a numeric literal that does not fit a 32-bit integer. The grammar makes a minus
// sign part of it.
func (t *translator) number(s string, location int32) (expr.Node, error) {
	if digits, ok := strings.CutPrefix(s, "-"); ok {
		n, err := t.number(digits, location)
		if err != nil {
			return nil, err
		}
		v, _ := negate(n.(expr.Literal).Value)
		return expr.Literal{Value: v}, nil
	}
	v, err := datum.ParseNumber(s)
	if p := problem.As(err); p != nil {
		return nil, p.At(t.at(location))
	}
	return expr.Literal{Value: v}, err
}

func bigLiteral(i int64) datum.Value {
	if int64(int32(i)) == i {
		return datum.IntOf(datum.Integer, i)
	}
	return datum.IntOf(datum.BigInt, i)
}

func (t *translator) param(p *pg.ParamRef) (expr.Node, error) {
	if p.Number < 1 {
		return nil, problem.New(problem.SyntaxError, "parameters are numbered from $1").At(t.at(p.Location))
	}
	return expr.Param{Number: int(p.Number)}, nil
}

func (t *translator) boolean(b *pg.BoolExpr) (expr.Node, error) {
	args, err := t.nodes(b.Args)
	if err != nil {
		return nil, err
	}
	switch b.Boolop {
	case pg.BoolExprType_NOT_EXPR:
		return expr.Unary{Op: "NOT", X: args[0]}, nil
	case pg.BoolExprType_OR_EXPR:
		return Balanced("OR", args), nil
	default:
		return Balanced("AND", args), nil
	}
}

// Balanced joins args with op as a balanced tree, so that a long list of ANDs or ORs does not become a
// deep tree.
func Balanced(op string, args []expr.Node) expr.Node {
	if len(args) == 1 {
		return args[0]
	}
	half := len(args) / 2
	return expr.Binary{Op: op, L: Balanced(op, args[:half]), R: Balanced(op, args[half:])}
}

func (t *translator) nullTest(n *pg.NullTest) (expr.Node, error) {
	x, err := t.node(n.Arg)
	if n.Nulltesttype == pg.NullTestType_IS_NULL {
		return expr.Unary{Op: "IS NULL", X: x}, err
	}
	return expr.Unary{Op: "IS NOT NULL", X: x}, err
}

func (t *translator) booleanTest(b *pg.BooleanTest) (expr.Node, error) {
	x, err := t.node(b.Arg)
	if err != nil {
		return nil, err
	}
	return expr.Unary{Op: booleanTests[b.Booltesttype], X: x}, nil
}

var booleanTests = map[pg.BoolTestType]string{
	pg.BoolTestType_IS_TRUE: "IS TRUE", pg.BoolTestType_IS_NOT_TRUE: "IS NOT TRUE",
	pg.BoolTestType_IS_FALSE: "IS FALSE", pg.BoolTestType_IS_NOT_FALSE: "IS NOT FALSE",
	pg.BoolTestType_IS_UNKNOWN: "IS NULL", pg.BoolTestType_IS_NOT_UNKNOWN: "IS NOT NULL",
}

// element translates list[index].
func (t *translator) element(n *pg.A_Indirection) (expr.Node, error) {
	x, err := t.node(n.Arg)
	for _, step := range n.Indirection {
		place := step.GetAIndices()
		if place == nil || place.IsSlice {
			return nil, problem.New(problem.Unsupported, "parts of values are not supported here, but for one element of a list")
		}
		var i expr.Node
		if err == nil {
			i, err = t.node(place.Uidx)
		}
		x = expr.Call{Name: "list_extract", Args: []expr.Node{x, i}}
	}
	return x, err
}

func (t *translator) caseExpr(c *pg.CaseExpr) (expr.Node, error) {
	operand, err := t.optional(c.Arg)
	if err != nil {
		return nil, err
	}
	otherwise, err := t.optional(c.Defresult)
	if err != nil {
		return nil, err
	}
	out := expr.Case{Operand: operand, Else: otherwise}
	for _, w := range c.Args {
		when := w.GetCaseWhen()
		arm, err := t.nodes([]*pg.Node{when.GetExpr(), when.GetResult()})
		if err != nil {
			return nil, err
		}
		out.Whens = append(out.Whens, expr.When{Cond: arm[0], Then: arm[1]})
	}
	return out, nil
}

func (t *translator) cast(c *pg.TypeCast) (expr.Node, error) {
	x, err := t.node(c.Arg)
	if err != nil {
		return nil, err
	}
	try := strings.EqualFold(t.replaced(int(c.Location)), "try_cast")
	if path := names(c.TypeName.Names); path[len(path)-1] == "interval" {
		return t.intervalCast(x, c.TypeName, try)
	}
	typ, err := t.typeName(c.TypeName)
	if err != nil {
		return nil, err
	}
	if typ.Kind == datum.Time && len(c.TypeName.Typmods) > 0 {
		return nil, t.unsupported(c.TypeName.Location, "a cast to TIME takes no precision")
	}
	if l, ok := x.(expr.Literal); ok && l.Value.Kind() == datum.Text && !try {
		if p := datum.CheckCast(l.Value.Str(), typ); p != nil {
			return nil, p.At(t.at(c.Location))
		}
	}
	return expr.Cast{X: x, Type: typ, Try: try}, nil
}

// intervalOf joins the number and the unit of an interval into one constant if both are constants.
func intervalOf(number, unit expr.Node) expr.Node {
	n, constant := number.(expr.Literal)
	u, named := unit.(expr.Literal)
	if constant && named && n.Value.Kind() == datum.Integer && u.Value.Kind() == datum.Text {
		text := n.Value.String() + " " + u.Value.Str()
		return expr.Call{Name: "interval", Args: []expr.Node{expr.Literal{Value: datum.TextOf(text)}}}
	}
	return expr.Call{Name: "interval", Args: []expr.Node{number, unit}}
}

// intervalCast translates a cast to INTERVAL. A literal keeps the form that all releases can apply.
func (t *translator) intervalCast(x expr.Node, to *pg.TypeName, try bool) (expr.Node, error) {
	if len(to.Typmods) == 0 {
		if l, ok := x.(expr.Literal); ok && l.Value.Kind() == datum.Text && !try && len(to.ArrayBounds) == 0 {
			return expr.Call{Name: "interval", Args: []expr.Node{x}}, nil
		}
		typ, err := t.typeName(to)
		return expr.Cast{X: x, Type: typ, Try: try}, err
	}
	lack := &funckind.SelectOnly{What: "this cast to INTERVAL", Kind: funckind.Plain}
	return nil, problem.New(problem.UnknownType, "%s is not supported here", lack.What).
		At(t.at(to.Location)).Because(lack)
}

func (t *translator) call(f *pg.FuncCall) (expr.Node, error) {
	path := names(f.Funcname)
	name := path[len(path)-1]
	if len(path) > 1 && path[0] != "pg_catalog" {
		return nil, problem.New(problem.UnknownFunction, "function %q does not exist", strings.Join(path, ".")).
			At(t.at(f.Location))
	}
	inQuery := t.relational != nil && t.policy == nil
	if lower := strings.ToLower(name); inQuery && (f.Over != nil || f.AggWithinGroup || builtin.FunctionKindOf(lower) == funckind.Aggregate) {
		return t.callTerm(f, lower)
	}
	if name == RecordFunction {
		return t.recordCall(f, inQuery && !t.single)
	}
	if lambda := t.lambdaOf(name, f); lambda != nil {
		return t.each(f.Args[0], lambda)
	}
	if f.AggStar || f.AggDistinct || f.AggFilter != nil || f.AggOrder != nil || f.Over != nil || f.AggWithinGroup || f.FuncVariadic {
		return nil, t.unsupported(f.Location, "aggregate and window functions are not supported here")
	}
	args, err := t.nodes(f.Args)
	switch name = strings.ToLower(name); {
	case name == "if" && len(args) == 3:
		return expr.Case{Whens: []expr.When{{Cond: args[0], Then: args[1]}}, Else: args[2]}, err
	case name == "interval" && len(args) == 2:
		return intervalOf(args[0], args[1]), err
	case name == "date_add" && len(args) == 2:
		return expr.Binary{Op: "+", L: args[0], R: args[1]}, err
	}
	return expr.Call{Name: name, Args: args}, err
}

func (t *translator) valueFunction(f *pg.SQLValueFunction) (expr.Node, error) {
	switch f.Op {
	case pg.SQLValueFunctionOp_SVFOP_CURRENT_TIMESTAMP:
		return expr.Call{Name: "current_timestamp"}, nil
	case pg.SQLValueFunctionOp_SVFOP_CURRENT_DATE:
		return expr.Call{Name: "current_date"}, nil
	case pg.SQLValueFunctionOp_SVFOP_LOCALTIMESTAMP:
		return expr.Call{Name: "localtimestamp"}, nil
	case pg.SQLValueFunctionOp_SVFOP_CURRENT_USER, pg.SQLValueFunctionOp_SVFOP_USER:
		return expr.Call{Name: "current_user"}, nil
	case pg.SQLValueFunctionOp_SVFOP_SESSION_USER:
		return expr.Call{Name: builtin.SessionUserFunction}, nil
	case pg.SQLValueFunctionOp_SVFOP_CURRENT_ROLE:
		return expr.Call{Name: "current_role"}, nil
	default:
		return nil, t.unsupported(f.Location, "this function is not supported").WithHint("use now() or current_date")
	}
}
