package pgsql

import (
	"slices"
	"strconv"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

// reducer translates a body in PL/pgSQL without loops to one expression. It follows each path to its
// RETURN, and replaces the variables with the expressions that were assigned to them.
type reducer struct {
	inliner
	body   *syntax.Function
	values []typed       // of the variables on the current path, by slot
	seen   *syntax.Scope // of the current expression
}

func reduce(in inliner) typed {
	h := syntax.Header{Name: in.called.Name}
	in.need(len(in.called.Outputs()) == 0, "it has an OUT parameter")
	for i, p := range in.called.Params {
		names := append(when(p.Name != "", []string{p.Name}), "$"+strconv.Itoa(i+1))
		if p.Type.IsPolymorphic() {
			p.Type.Type = in.called.Args[i].Type
		}
		h.Params = append(h.Params, syntax.Param{Names: names, Type: p.Type.Type, In: true})
	}
	body, err := syntax.Parse(h, in.called.Body, Types{in.Options})
	in.check(-1, err)
	r := &reducer{inliner: in, body: body, values: make([]typed, len(body.Variables))}
	for i, v := range body.Inputs {
		r.values[v.Slot] = in.called.Args[i]
	}
	r.outer, r.intercept = &scope{clause: "an inlined function"}, r.substitute
	return r.run(body.Body)
}

// run returns the result of the statements that remain on a path.
func (r *reducer) run(path []syntax.Statement) (x typed) {
	r.staging.inlinings++
	r.need(r.staging.inlinings <= maxInlinings, "it is too large")
	r.need(len(path) > 0, "it can end without RETURN")
	switch s := path[0].Action.(type) {
	case *syntax.Block:
		r.need(len(s.Handlers) == 0, "it has an EXCEPTION clause")
		x = r.run(slices.Concat(each(s.Variables, initialization), s.Body, path[1:]))
	case *syntax.Assign:
		x = r.assign(s, path[1:])
	case *syntax.Append:
		x = r.assign(s.Assign, path[1:])
	case *syntax.Execute:
		r.need(s.Static != nil && len(s.Into) == 1 && !s.Strict, "it runs an SQL statement")
		x = r.assign(&syntax.Assign{Target: s.Into[0], Value: s.Static}, path[1:])
	case *syntax.Choice:
		x = r.choose(*s, path[1:])
	case *syntax.Return:
		x = r.evaluate(s.Value, r.called.Result)
	case *syntax.Raise:
		x = r.raise(s, path[1:])
	case *syntax.Assert:
		r.need(!r.staging.prefersCalls, "it uses ASSERT")
		x = r.choose(syntax.Choice{Branches: []syntax.Branch{{When: s.Condition}}, Else: []syntax.Statement{{Action: failedAssert{s}}}}, path[1:])
	case failedAssert:
		x = r.failAssert(s.Message)
	default:
		r.need(false, "it uses "+path[0].Name)
	}
	r.need(x.Node.Size() <= maxInlineSize, "it is too large")
	return x
}

func initialization(v *syntax.Variable) syntax.Statement {
	return syntax.Statement{Action: &syntax.Assign{Target: syntax.Target{Variable: v}, Value: v.Default}}
}

// assign evaluates a value even if the result may not need it, because that can fail.
func (r *reducer) assign(s *syntax.Assign, rest []syntax.Statement) typed {
	r.need(len(s.Target.Steps) == 0, "it assigns to a part of a variable")
	value := r.evaluate(s.Value, s.Target.Type)
	r.need(!s.Target.NotNull || value.Constant != nil, "a variable is NOT NULL")
	r.need(!pgfunc.IsVolatile(value) && !value.Node.Calls("pg_clock_timestamp"), "a variable has a volatile value")
	before := r.values[s.Target.Slot]
	r.values[s.Target.Slot] = value
	x := r.run(rest)
	r.values[s.Target.Slot] = before
	if s.Value == nil || value.Constant != nil || alwaysEvaluates(x.Node, value.Node) {
		return x
	}
	return typed{Node: onlyIf(sqltree.Fill("($1 IS NULL) IS NOT NULL", value.Node), x.Node), Type: x.Type}
}

// alwaysEvaluates reports whether n has a part outside of all operands that can be skipped.
func alwaysEvaluates(n, part *sqltree.Node) bool {
	operands := n.Args
	if n.Is(sqltree.Case) || n.Is(sqltree.When) || n.IsCall("coalesce") || n.Is(sqltree.Infix) && (n.Text == "AND" || n.Text == "OR") {
		operands = operands[:1]
	}
	return n == part || !n.Is(sqltree.Query) && slices.ContainsFunc(operands, func(x *sqltree.Node) bool { return alwaysEvaluates(x, part) })
}

func (r *reducer) choose(s syntax.Choice, rest []syntax.Statement) typed {
	r.need(!s.Required, "it has a CASE statement without ELSE")
	if operand := s.Operand; operand != nil {
		s.Operand = nil
		return r.assign(operand, append([]syntax.Statement{{Action: &s}}, rest...))
	}
	defer func(outer branch) { r.outer.branch = outer }(r.outer.branch)
	var tests []*sqltree.Node
	var results []typed
	for _, b := range s.Branches {
		test, before := r.evaluate(b.When, pgvalue.Builtin(pgvalue.Bool)).Node, r.outer.branch
		r.outer.branch = before.unless(sqltree.Fill("$1 IS NOT TRUE", test), true)
		tests, results = append(tests, test), append(results, r.run(slices.Concat(b.Body, rest)))
		r.outer.branch = before.unless(test, true)
	}
	results = r.unify("IF", -1, append(results, r.run(slices.Concat(s.Else, rest)))...)
	for i := range tests {
		tests[i] = sqltree.When.Of(tests[i], results[i].Node)
	}
	return typed{Node: sqltree.Group.Of(sqltree.Case.Of(append(tests, sqltree.Else.Of(results[len(tests)].Node))...)), Type: results[0].Type}
}

// evaluate translates an expression, or NULL for nil, and converts it as an assignment does.
func (r *reducer) evaluate(sql *syntax.SQL, to pgvalue.Type) typed {
	x := null
	if sql != nil {
		r.text, r.seen = sql.Text, sql.Scope
		r.need(succeeds(func() { r.tree = queryTree(sql.Text) }), "it runs an SQL statement")
		r.checkDefiner()
		if r.isExpression() {
			x = r.expr(firstItem(r.tree), r.outer)
		} else {
			x = r.firstValue(r.query(r.tree.GetSelectStmt(), &scope{parent: r.outer}))
		}
	}
	switch {
	case to.OID == 0:
		return r.known(x)
	case x.Type.OID == pgvalue.Unknown || pgfunc.Assignable(x.Type, to):
		return r.coerce(x, r.declared(to), pgfunc.Assignment, -1)
	}
	return r.coerce(r.coerce(x, pgvalue.Builtin(pgvalue.Text), pgfunc.Explicit, -1), r.declared(to), pgfunc.Explicit, -1)
}

// substitute translates a node, which may name a variable.
func (r *reducer) substitute(n *pg.Node, s *scope) typed {
	names := n.GetColumnRef().GetFields()
	if p := n.GetParamRef(); p != nil {
		r.need(p.Number >= 1 && int(p.Number) <= len(r.body.Inputs), "it lacks a parameter")
		return r.values[r.body.Inputs[p.Number-1].Slot]
	}
	if len(names) > 0 && !isStar(names) {
		if v, fields := r.seen.Find(words(names)); v != nil {
			r.need(v != r.body.Found && len(fields) == 0, "it reads FOUND or a field of a variable")
			r.need(!embedder{r.analyzer}.inFrom(names, false, s), "a column has the name of a variable")
			return r.values[v.Slot]
		}
	}
	x := exprTranslator{r.analyzer}.node(n, s)
	r.need(x.Node.Size() <= maxInlineSize, "it is too large")
	return x
}
