package pgsql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// caller translates the calls of users' functions, and of built-in functions that use the session.
type caller struct{ *analyzer }

// mustInline reports whether the statement is evaluated later, where nothing can run a function.
func (a caller) mustInline() bool { return a.Standing || a.materializes || a.defines && !a.stores }

func (a caller) candidates(f *pg.FuncCall) []*routinedef.Routine {
	if f == nil || !a.Catalog.Catalog.Objects().Any() {
		return nil
	}
	all, err := a.Catalog.Candidates(qualified(f.Funcname))
	a.check(f.Location, err)
	return all
}

// resolve returns the routine that f calls with the arguments c, or nil for a built-in function.
func (a caller) resolve(f *pg.FuncCall, c pgfunc.Call, procedure bool) *pgfunc.RoutineCall {
	r, err := a.env.ResolveRoutine(c, pgfunc.Candidates{
		Routines: a.candidates(f), Builtins: len(f.Funcname) == 1 && !procedure, Variadic: f.FuncVariadic, Default: a.defaultArgument,
		Label: cmp.Or(when(procedure, "procedure "), "function ") + strings.Join(words(f.Funcname), "."),
	})
	a.check(f.Location, err)
	a.staging.noteHome(f, r)
	switch {
	case r == nil:
		return nil
	case r.Procedure != procedure:
		a.invalid(f.Location, "42809", "%s(%s) is %sa procedure", r.Name, r.Printer(a.Catalog.Catalog).InputTypes(", "), when(procedure, "not "))
	case r.Routine.Result.Builtin == "trigger":
		a.fail(-1, problem.Unsupported, "trigger functions can only be called as triggers")
	}
	a.check(-1, authorize.For(a.Catalog.Catalog, a.Catalog.Caller).RequireExecute(r.Object))
	return r
}

func (a caller) defaultArgument(sql string) typed {
	inner := a.nested("SELECT "+sql, a.Catalog)
	return inner.expr(firstItem(queryTree(inner.text)), &scope{clause: "DEFAULT expressions"})
}

// choose translates a call with the arguments c. users tells that it has candidates.
func (a caller) choose(f *pg.FuncCall, c pgfunc.Call, users bool, s *scope) pgfunc.Result {
	if r, ok := a.builtin(f, c, s); ok {
		return r
	}
	if users {
		if r := a.resolve(f, c, false); r != nil {
			return a.routine(r, f.Location)
		}
	}
	if f.FuncVariadic {
		a.unsupported(f.Location, "VARIADIC for a built-in function")
	}
	r, err := a.env.Call(c)
	a.check(f.Location, err)
	a.staging.volatile = a.staging.volatile || pgfunc.IsVolatile(r.Expr)
	return r
}

// routine translates a call in an expression.
func (a caller) routine(r *pgfunc.RoutineCall, at int32) pgfunc.Result {
	if x, ok := a.inlined(r, at); ok {
		return pgfunc.Result{Expr: x}
	}
	if !r.Set {
		return pgfunc.Result{Expr: a.invocation(r, callback.RoutineOf(r.Object), r.Result)}
	}
	list := a.invocation(r, callback.RoutineOf(r.Object), r.Result.Array())
	return pgfunc.Result{Kind: pgfunc.SetReturning, Set: []pgfunc.SetColumn{{Column: pgvalue.Column{Type: r.Result}, List: list.Node}}}
}

// invocation returns the callback that runs r.
func (a caller) invocation(r *pgfunc.RoutineCall, subject callback.Routine, result pgvalue.Type) typed {
	if slices.ContainsFunc(r.Inputs(), func(p routinedef.Param) bool { return pgfunc.IsOpen(p.Type) }) {
		subject.Args = callback.TypesOf(each(r.Args, func(x typed) pgvalue.Column { return pgvalue.Column{Type: x.Type} }))
	}
	kind := cmp.Or(when(r.Volatility == routinedef.Volatile, callback.Volatile), callback.Stable)
	a.staging.transacts, a.staging.stable = true, a.staging.stable || r.Volatility == routinedef.Stable
	return a.callback(kind.Of(subject.String()), result, each(r.Args, numerics(a).argument)...)
}

func (a caller) callback(target string, result pgvalue.Type, args ...*sqltree.Node) typed {
	a.staging.calls, a.staging.effects = true, a.staging.effects || callback.HasEffects(target)
	return pgfunc.Callback(target, result, args...)
}

// builtinName returns the name of a function for Options.Effects.
func builtinName(f *pg.FuncCall) string {
	schema, name := qualified(f.Funcname)
	return when(schema != "" && schema != "pg_catalog", schema+".") + name
}

// builtin translates a function that only the engine can compute. ok is false for any other.
func (a caller) builtin(f *pg.FuncCall, c pgfunc.Call, s *scope) (r pgfunc.Result, ok bool) {
	name, kind := builtinName(f), callback.Builtin
	declarations := a.Effects(name)
	if declarations == nil {
		return r, false
	}
	if a.Functions(name) != nil { // it only reads the session
		a.staging.ordersCalls = true
		fixed := !slices.ContainsFunc(c.Args, func(x typed) bool { return !isFixed(x) })
		if a.mustInline() || a.stores || fixed && !a.ordered && (!s.outermost || !s.sets) {
			return r, false
		}
		kind = cmp.Or(when(a.ordered && s.sets, kind), callback.Session)
	}
	if a.mustInline() {
		a.check(f.Location, problem.New(problem.Unsupported, "%s is not supported in a definition or a live query", name).Because(errNotInlinable))
	}
	env := a.env
	env.Functions = func(string) []pgfunc.Signature {
		return each(declarations, func(d string) pgfunc.Signature { return pgfunc.Signature{Declaration: d, Template: "arguments($*)"} })
	}
	r, err := env.Call(c)
	a.check(f.Location, err)
	a.staging.builtins = append(a.staging.builtins, name)
	r.Expr = a.callback(kind.Of(name), r.Type, r.Node.Args...)
	return r, true
}

// sequence returns a call of a sequence function. It is a callback only where the engine's faster way
// would not do.
func (a caller) sequence(name string, args []typed, s *scope) typed {
	if a.ordered || a.Embedding != nil && len(args) > 0 && args[0].Constant == nil { // a variable needs search_path
		return a.callback(callback.Builtin.Of(name), pgvalue.Named(cmp.Or(when(name == serialSequence, "text"), "int8")), pgfunc.Nodes(args)...)
	}
	a.staging.volatile = true
	a.staging.ordersCalls, a.staging.skipsSequence = true, a.staging.skipsSequence || s.branch.conditional
	return of(pgvalue.Int8, sqltree.Call.With(name, pgfunc.Nodes(args)...))
}

func isQueryOrAggregate(n *sqltree.Node) bool { return n.Is(sqltree.Query) || n.Is(sqltree.Aggregate) }

// qualifyCalls gives the calls of users' functions their schemas, where the name alone tells these.
func (a caller) qualifyCalls(tree *pg.Node) {
	visit(tree, func(f *pg.FuncCall) {
		if namespace := a.staging.homes[lastWord(f.Funcname)]; len(f.Funcname) == 1 && namespace != "" {
			f.Funcname = []*pg.Node{pg.MakeStrNode(namespace), f.Funcname[0]}
		}
	})
}

// TranslateCall translates the call in SELECT f(...) or SELECT * FROM f(...), for a statement in Kalam's
// dialect. The result is an expression or a subquery. With inlines, it may be the body of a function that
// an index uses, which can repeat the arguments.
func TranslateCall(text string, inlines bool, o Options) (call *sqltree.Node, _ error) {
	tree, err := Parse(text)
	if err != nil {
		return nil, err
	}
	a := newAnalyzer(text, o)
	a.stores, a.staging.onlyIndexed = !inlines, true
	err = attempt(func() {
		q := a.result(a.query(tree.GetSelectStmt(), new(scope)))
		if call = q.nested(); len(q.from) == 0 {
			call = q.targets[0].Node
		}
	})
	return call, err
}
