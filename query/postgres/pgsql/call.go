package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/postgres/pgsql/croncall"
)

// callValue translates a call in an expression.
func (a exprTranslator) callValue(f *pg.FuncCall, s *scope) typed {
	r := a.call(f, s)
	if r.Kind != pgfunc.SetReturning {
		return r.Expr
	}
	if !s.sets {
		a.unsupported(f.Location, "a set-returning function outside of a select list or FROM")
	}
	s.unnests = true
	fields := each(r.Set, func(c pgfunc.SetColumn) target {
		return target{typed: numerics(a).unnested(c), name: c.Name}
	})
	if len(fields) == 1 {
		return fields[0].typed
	}
	return a.record(fields)
}

func (a exprTranslator) call(f *pg.FuncCall, s *scope) pgfunc.Result {
	schema, name := qualified(f.Funcname)
	users := caller(a).candidates(f) != nil
	switch {
	case users && schema != "", a.Effects(builtinName(f)) != nil:
	case schema != "" && schema != "pg_catalog" && schema != "information_schema" && !a.Catalog.HasExtensionFunction(schema, name):
		a.check(f.Location, a.Catalog.RequireUsage(schema))
		a.fail(f.Location, problem.UnknownFunction, "function %s.%s does not exist", schema, name)
	case parse.IsSequenceFunction(name) && name != serialSequence:
		return pgfunc.Result{Expr: a.sequenceCall(name, f, s)}
	case name == "enum_range" && len(f.Args) == 1:
		return pgfunc.Result{Expr: a.enumRange(a.expr(f.Args[0], s).Type, f.Location)}
	}
	c := a.arguments(f, s)
	a.citextUses.note(citextUse{at: f.Location}, a.citextUses != nil && !users && pgfunc.CallsCitext(c))
	r := caller(a).choose(f, c, users, s)
	if r.Kind == pgfunc.Aggregate && s.sets && (pgfunc.IsVolatile(r.Expr) || r.Node.HasEffects()) {
		if has(s.volatile, r.Node) { // DuckDB would compute it once, unless a condition that always holds sets it apart
			c.Filter = sqltree.Chain("AND", c.Filter, sqltree.Fill("random() < $1", sqltree.Int(len(s.volatile))))
			r = caller(a).choose(f, c, users, s)
		}
		s.volatile = append(s.volatile, r.Expr)
	}
	if r.Kind == pgfunc.Aggregate || r.Kind == pgfunc.Window {
		s.aggregated = append(s.aggregated, r.Expr)
	}
	for _, c := range r.Set {
		a.noteOrigin(&pg.Node{Node: &pg.Node_FuncCall{FuncCall: f}}, c.List)
	}
	if s.clause != "" && f.Over != nil {
		a.invalid(f.Location, "42P20", "window functions are not allowed in %s", s.clause)
	} else if s.clause != "" && r.Kind == pgfunc.Aggregate && s.parent == nil { // otherwise it may belong to an outer query
		a.fail(f.Location, problem.Grouping, "aggregate functions are not allowed in %s", s.clause)
	}
	return r
}

func (a exprTranslator) arguments(f *pg.FuncCall, s *scope) pgfunc.Call {
	defer s.enterCall(f)()
	c := pgfunc.Call{Name: lastWord(f.Funcname), Star: f.AggStar, Distinct: f.AggDistinct, WithinGroup: f.AggWithinGroup}
	if f.AggFilter != nil && f.Over == nil && !hasSubquery(f.AggFilter) && slices.ContainsFunc(f.Args, hasSubquery) {
		s.branch = s.branch.unless(sqltree.Fill("$1 IS NOT TRUE", a.boolean(f.AggFilter, s, "FILTER")), true)
	}
	for _, n := range croncall.Arguments(f) {
		if named := n.GetNamedArgExpr(); named != nil {
			n, c.Names = named.Arg, append(c.Names, named.Name)
		} else if c.Names != nil {
			a.fail(location(n), problem.SyntaxError, "positional argument cannot follow named argument")
		}
		c.Args = append(c.Args, a.expr(n, s))
	}
	c.Order = orderTranslator(a).sortList(f.AggOrder, s)
	if f.AggFilter != nil {
		c.Filter = a.boolean(f.AggFilter, s, "FILTER")
		for i, x := range c.Args {
			if !c.WithinGroup {
				c.Args[i] = filtered(x, f.Args[i], c.Filter)
			}
		}
		for i, by := range c.Order {
			c.Order[i].Expr = filtered(by.Expr, f.AggOrder[i].GetSortBy().Node, c.Filter)
		}
	}
	if f.Over != nil {
		c.Over = orderTranslator(a).window(f.Over, s)
	}
	return c
}

// filtered guards an input of an aggregate, which Kalam also evaluates for the rows that FILTER excludes.
func filtered(x typed, n *pg.Node, filter *sqltree.Node) typed {
	if n.GetColumnRef() != nil || isFixed(x) || pgfunc.IsVolatile(truth(filter)) || filter.HasEffects() {
		return x
	}
	return typed{Node: onlyIf(filter, x.Node), Type: x.Type}
}

// valueFunction translates CURRENT_DATE and the other functions without parentheses.
func (a exprTranslator) valueFunction(name string, f *pg.SQLValueFunction) typed {
	r, err := a.env.Call(pgfunc.Call{Name: name})
	a.check(f.Location, err)
	if a.BeforeConversions && r.Node.IsCall(builtin.CurrentUserFunction) { // no routine keeps its caller's ID yet
		r.Node = sqltree.Call.With("current_user_id")
	}
	if f.Typmod < 0 {
		return r.Expr
	}
	t, err := pgfunc.WithModifiers(r.Type, []int{int(f.Typmod)})
	a.check(f.Location, err)
	return a.coerce(r.Expr, t, pgfunc.Explicit, f.Location)
}

// enumRange returns the labels of an enum. A definition would miss those that are added later.
func (a exprTranslator) enumRange(t pgvalue.Type, at int32) typed {
	if t.Held.Enum == nil || a.defines {
		a.unsupported(at, "enum_range in a definition or without an enum")
	}
	labels := each(t.Held.Enum.Labels, func(label string) *pg.Node { return pg.MakeAConstStrNode(label, at) })
	return a.array(&pg.A_ArrayExpr{Elements: labels, Location: at}, new(t.Array()), new(scope))
}

const serialSequence = "pg_get_serial_sequence"

// sequenceCall translates a sequence function. The engine finds the sequence by its name.
func (a exprTranslator) sequenceCall(name string, f *pg.FuncCall, s *scope) typed {
	types := []uint32{pgvalue.Text, pgvalue.Int8, pgvalue.Bool}
	if name == serialSequence {
		types = []uint32{pgvalue.Text, pgvalue.Text}
	}
	if len(f.Args) > len(types) {
		a.fail(f.Location, problem.UnknownFunction, "function %s does not take %d arguments", name, len(f.Args))
	}
	args := make([]typed, len(f.Args))
	for i, n := range f.Args {
		if i == 0 {
			args[i] = a.relationArgument(n, s)
		} else {
			args[i] = a.coerce(a.expr(n, s), pgvalue.Builtin(types[i]), pgfunc.Implicit, location(n))
		}
	}
	return caller(a).sequence(name, args, s)
}

func (a exprTranslator) relationArgument(n *pg.Node, s *scope) typed {
	for slices.Contains([]string{"regclass", "text"}, lastWord(n.GetTypeCast().GetTypeName().GetNames())) {
		n = n.GetTypeCast().Arg
	}
	if lastWord(n.GetFuncCall().GetFuncname()) == serialSequence {
		return a.sequenceCall(serialSequence, n.GetFuncCall(), s)
	}
	x := a.coerce(a.expr(n, s), pgvalue.Builtin(pgvalue.Text), pgfunc.Assignment, location(n))
	if x.Constant != nil {
		name, err := parse.NameIn(*x.Constant)
		a.check(location(n), err)
		x.Node = sqltree.String.With(parse.QuotedName(a.Catalog.Find(name.Namespace, name.Name), name.Name))
	}
	return x
}
