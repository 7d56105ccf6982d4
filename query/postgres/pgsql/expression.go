package pgsql

import (
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// exprTranslator translates each kind of expression.
type exprTranslator struct{ *analyzer }

func of(oid uint32, n *sqltree.Node) typed { return typed{Node: n, Type: pgvalue.Builtin(oid)} }

func truth(n *sqltree.Node) typed { return of(pgvalue.Bool, sqltree.Group.Of(n)) }

func negatedIf(not bool, n *sqltree.Node) *sqltree.Node {
	if not {
		return sqltree.Prefix.With("NOT", n)
	}
	return n
}

var null = typed{Node: sqltree.Null, Type: pgvalue.Builtin(pgvalue.Unknown), Null: true}

// expr translates an expression. Some translations repeat an operand, so their growth is limited.
func (a *analyzer) expr(n *pg.Node, s *scope) typed {
	if a.intercept != nil {
		return a.intercept(n, s)
	}
	x := exprTranslator{a}.node(n, s)
	if a.staging.effects || a.staging.volatile {
		x = caller{a}.once(x, location(n))
	}
	a.noteOrigin(n, x.Node)
	numerics{a}.note(x)
	limitGrowth(a, x, n)
	return x
}

// limitGrowth adds x, the translation of n, to the size of the statement.
func limitGrowth(a *analyzer, x typed, n *pg.Node) {
	a.written += x.Node.Size()
	if a.written > 16<<20+200*len(a.text) {
		a.invalid(location(n), "54001", "the expression is too complex")
	}
}

func (a *analyzer) exprs(list []*pg.Node, s *scope) []typed {
	return each(list, func(n *pg.Node) typed { return a.expr(n, s) })
}

func (a exprTranslator) node(n *pg.Node, s *scope) typed {
	switch e := n.Node.(type) {
	case *pg.Node_AConst:
		return a.constant(e.AConst)
	case *pg.Node_ColumnRef:
		return resolver(a).columnRef(e.ColumnRef, s)
	case *pg.Node_ParamRef:
		return a.param(e.ParamRef)
	case *pg.Node_TypeCast:
		return a.cast(e.TypeCast, s)
	case *pg.Node_AExpr:
		return operatorTranslator(a).operator(e.AExpr, s)
	case *pg.Node_BoolExpr:
		op := strings.TrimSuffix(e.BoolExpr.Boolop.String(), "_EXPR")
		return truth(negatedIf(op == "NOT", sqltree.Chain(op, each(e.BoolExpr.Args, func(n *pg.Node) *sqltree.Node { return a.boolean(n, s, op) })...)))
	case *pg.Node_NullTest:
		return a.nullTest(e.NullTest, s)
	case *pg.Node_BooleanTest:
		test := strings.ReplaceAll(e.BooleanTest.Booltesttype.String(), "_", " ")
		return truth(sqltree.Postfix.With(strings.Replace(test, "UNKNOWN", "NULL", 1), a.boolean(e.BooleanTest.Arg, s, test)))
	case *pg.Node_CaseExpr:
		return a.caseExpr(e.CaseExpr, nil, s)
	case *pg.Node_CoalesceExpr:
		return a.choice(n, e.CoalesceExpr.Args, s)
	case *pg.Node_MinMaxExpr:
		return a.choice(n, e.MinMaxExpr.Args, s)
	case *pg.Node_FuncCall:
		return a.callValue(e.FuncCall, s)
	case *pg.Node_SqlvalueFunction:
		return a.valueFunction(ownName(n), e.SqlvalueFunction)
	case *pg.Node_GroupingFunc:
		return of(pgvalue.Int4, sqltree.Fill("CAST(GROUPING($*) AS INTEGER)", pgfunc.Nodes(a.exprs(e.GroupingFunc.Args, s))...))
	case *pg.Node_SubLink:
		return operatorTranslator(a).subLink(e.SubLink, s)
	case *pg.Node_AArrayExpr:
		return a.array(e.AArrayExpr, nil, s)
	case *pg.Node_RowExpr:
		return a.record(a.rowFields(e.RowExpr, s))
	case *pg.Node_AIndirection:
		return a.indirection(e.AIndirection.Arg, e.AIndirection.Indirection, s)
	case *pg.Node_CollateClause:
		a.checkCollation(e.CollateClause.Collname, e.CollateClause.Location)
		return a.expr(e.CollateClause.Arg, s)
	case *pg.Node_CurrentOfExpr:
		a.check(-1, problem.New(problem.Unsupported, "WHERE CURRENT OF is not supported").WithHint("fetch the key of the row, and compare with that"))
	case *pg.Node_SetToDefault:
		a.fail(e.SetToDefault.Location, problem.SyntaxError, "DEFAULT is not allowed in this context")
	}
	a.unsupported(location(n), "this kind of expression")
	return typed{}
}

func (a exprTranslator) constant(c *pg.A_Const) typed {
	switch v := c.Val.(type) {
	case *pg.A_Const_Sval:
		a.bindings.noteLiteral(c)
		return typed{Node: sqltree.String.With(v.Sval.Sval), Type: null.Type, Constant: &v.Sval.Sval}
	case *pg.A_Const_Ival:
		return a.must(c.Location)(pgfunc.Number(strconv.Itoa(int(v.Ival.Ival))))
	case *pg.A_Const_Fval:
		return a.must(c.Location)(pgfunc.Number(v.Fval.Fval))
	case *pg.A_Const_Boolval:
		x := of(pgvalue.Bool, sqltree.Bool(v.Boolval.Boolval))
		x.Constant = new(x.Node.Text[:1])
		return x
	case *pg.A_Const_Bsval:
		text := typed{Node: sqltree.String.With(v.Bsval.Bsval), Type: null.Type, Constant: &v.Bsval.Bsval}
		return a.coerce(text, pgvalue.Builtin(pgvalue.Bit), pgfunc.Implicit, c.Location)
	}
	return null
}

// boolean translates an argument of a construct that needs a truth value.
func (a *analyzer) boolean(n *pg.Node, s *scope, construct string) *sqltree.Node {
	x := a.expr(n, s)
	if x.Type.OID == pgvalue.Unknown {
		x = a.coerce(x, pgvalue.Builtin(pgvalue.Bool), pgfunc.Implicit, location(n))
	} else if x.Type.OID != pgvalue.Bool {
		a.fail(location(n), problem.TypeMismatch, "argument of %s must be type boolean, not type %s", construct, x.Type)
	}
	return x.Node
}

// condition translates an optional clause that allows no aggregates.
func (a *analyzer) condition(n *pg.Node, s *scope, clause string) *sqltree.Node {
	s.clause = clause
	if n == nil {
		return nil
	}
	test := a.boolean(n, s, clause)
	if n.GetBoolExpr() != nil {
		test, _ = test.Unwrap(sqltree.Group)
	}
	return test
}

func (a exprTranslator) nullTest(t *pg.NullTest, s *scope) typed {
	test := strings.ReplaceAll(t.Nulltesttype.String(), "_", " ")
	all := func(xs ...typed) typed {
		return truth(sqltree.Chain("AND", each(xs, func(x typed) *sqltree.Node { return sqltree.Postfix.With(test, x.Node) })...))
	}
	if len(t.Arg.GetRowExpr().GetArgs()) > 0 {
		return all(operatorTranslator(a).operands(t.Arg, s)...)
	}
	x := a.expr(t.Arg, s)
	if x.Type.OID != pgvalue.Record && !x.Type.IsComposite() {
		return all(x)
	}
	if x.Type.IsComposite() {
		return of(pgvalue.Bool, sqltree.Call.With("pg_row_is", x.Node, sqltree.Bool(t.Nulltesttype == pg.NullTestType_IS_NULL)))
	}
	return all(valuesOf(a.fields(x))...)
}

// choice translates COALESCE, GREATEST and LEAST.
func (a exprTranslator) choice(n *pg.Node, args []*pg.Node, s *scope) typed {
	defer func(outer branch) { s.branch = outer }(s.branch)
	xs := a.unify(strings.ToUpper(ownName(n)), location(n), each(args, func(arg *pg.Node) typed {
		calls := s.aggregates + s.windowCalls
		x := a.expr(arg, s)
		if n.GetCoalesceExpr() != nil {
			s.branch = s.branch.unless(sqltree.Fill("$1 IS NOT NULL", x.Node), x.Type.OID != pgvalue.Unknown && calls == s.aggregates+s.windowCalls)
		}
		return x
	})...)
	if n.GetMinMaxExpr() != nil {
		if xs[0].Type.Name != nil {
			a.unsupported(location(n), ownName(n)+" of composite values")
		}
		if xs[0].Type.OID == pgvalue.Interval && !a.release04 && !slices.ContainsFunc(args, func(n *pg.Node) bool { return n.GetColumnRef() != nil }) {
			return extremeInterval(n.GetMinMaxExpr().Op, xs)
		}
		if ignoresCase(xs[0]) {
			return extreme(n.GetMinMaxExpr().Op, xs)
		}
		xs = each(xs, pgfunc.Ordered)
	}
	return typed{Node: sqltree.Call.With(ownName(n), pgfunc.Nodes(xs)...), Type: xs[0].Type}
}

// extremeInterval translates GREATEST or LEAST of computed intervals, of which DuckDB's functions take 25
// hours for less than a day.
func extremeInterval(op pg.MinMaxOp, xs []typed) typed {
	holds := []string{"($1 < $2) IS NOT TRUE", "($1 > $2) IS NOT TRUE"}[op-pg.MinMaxOp_IS_GREATEST]
	branches := make([]*sqltree.Node, len(xs))
	for i, x := range xs {
		tests := each(xs[i+1:], func(later typed) *sqltree.Node { return sqltree.Fill(holds, x.Node, later.Node) })
		branches[i] = sqltree.When.Of(sqltree.Chain("AND", append(tests, sqltree.Fill("$1 IS NOT NULL", x.Node))...), x.Node)
	}
	return typed{Node: sqltree.Group.Of(sqltree.Case.Of(branches...)), Type: xs[0].Type}
}

// castEach applies the cast of a CASE to its results if they are exact numbers. The value is the same, but
// the results need not fit one DECIMAL.
func (a exprTranslator) castEach(results []typed, to *pgvalue.Type, at int32) []typed {
	inexact := func(x typed) bool {
		return !x.Null && !x.Node.Equal(null.Node) && !slices.Contains([]uint32{pgvalue.Numeric, pgvalue.Int2, pgvalue.Int4, pgvalue.Int8}, x.Type.OID)
	}
	if to == nil || slices.ContainsFunc(results, inexact) || !slices.ContainsFunc(results, func(x typed) bool { return x.Type.OID == pgvalue.Numeric }) {
		return results
	}
	return each(results, func(x typed) typed { return a.coerce(x, *to, pgfunc.Explicit, at) })
}

// caseExpr translates CASE. to is the type of number to which it is cast, or nil.
func (a exprTranslator) caseExpr(c *pg.CaseExpr, to *pgvalue.Type, s *scope) typed {
	results, tests := []typed{null}, []*sqltree.Node{}
	defer func(outer branch) { s.branch = outer }(s.branch)
	calls := s.aggregates + s.windowCalls
	var operand typed
	var values [][]typed
	if c.Arg != nil {
		operand = a.known(a.expr(c.Arg, s))
	}
	for _, n := range c.Args {
		w := n.GetCaseWhen()
		if c.Arg == nil {
			tests = append(tests, a.boolean(w.Expr, s, "CASE/WHEN"))
		} else {
			value := a.expr(w.Expr, s)
			tests, values = append(tests, a.must(w.Location)(a.env.Operator("=", operand, value)).Node), append(values, []typed{value})
		}
		test, before, movable := tests[len(tests)-1], s.branch, calls == s.aggregates+s.windowCalls
		s.branch = before.unless(sqltree.Fill("$1 IS NOT TRUE", test), movable)
		results = append(results, a.expr(w.Result, s))
		s.branch = before.unless(test, movable)
	}
	a.citextUses.noteFields(c.Location, when(c.Arg != nil, []typed{operand}), values...)
	if c.Defresult != nil {
		results[0] = a.expr(c.Defresult, s)
	}
	results = a.unify("CASE", c.Location, a.castEach(results, to, c.Location)...)
	for i := range tests {
		tests[i] = sqltree.When.Of(tests[i], results[i+1].Node)
	}
	otherwise := when(c.Defresult != nil, sqltree.Else.Of(results[0].Node))
	return typed{Node: sqltree.Group.Of(sqltree.Case.Of(append(tests, otherwise)...)), Type: results[0].Type}
}

func (a *analyzer) checkCollation(name []*pg.Node, at int32) {
	if !slices.Contains([]string{"", "default", "C", "POSIX", "ucs_basic", "C.utf8", "C.UTF-8", "pg_c_utf8"}, lastWord(name)) {
		a.check(at, problem.New(problem.Unsupported, "collation %q is not supported", lastWord(name)).WithHint("text is compared byte by byte"))
	}
}
