package builtin

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// Extension is a scalar function that another package implements. It works in expressions, where it
// needs feature.Transactions, and in DuckDB. Log entries refer to it by name, so its results and
// prices must not change after a release.
type Extension struct {
	Name string
	// Parameters are the kinds that arguments are converted to. Null accepts any value, List any list,
	// and Decimal an integer or a decimal of any scale.
	Parameters []datum.Kind
	Optional   int  // how many of the last parameters may be omitted
	Variadic   bool // the last parameter repeats
	// Result is the type that results are converted to. It is not a list or an enum. A function can
	// return a list as JSON, which its caller casts.
	Result datum.Type
	// CalledOnNull is false if a NULL argument makes the result NULL.
	CalledOnNull bool
	Scope        Scope
	// Pinned, if not nil, replaces a function that reads the node's time zones wherever replicas evaluate
	// it. It uses the embedded rules.
	Pinned *Extension
	// Volatile makes DuckDB call the function, which has no parameters, for each row. If it is also
	// QueryOnly, it is of kind Random: the node that proposes a write calls it.
	Volatile bool
	// Since is the feature version with which a stored expression may call the function, if that is later
	// than feature.Transactions.
	Since feature.Version

	Eval Evaluator
	// Prepare, if not nil, may return a faster replacement for Eval. An argument that is not NULL in
	// constants has that value in every call.
	Prepare func(b *meter.Budget, constants []datum.Value) Evaluator
}

// Scope tells which expressions can call an Extension besides DuckDB and expr.CompileLocal.
type Scope int

// The scopes.
const (
	Everywhere Scope = iota
	Extended         // views, and those of expr.Extend; a write leaves it to a query if it can
	QueryOnly        // none, because its result is random or its cost has no bound
)

// Evaluator computes an Extension. The sizes of the arguments and the result are charged for it, and it
// must charge b before any work that is not linear in the arguments. It is called concurrently, and
// must not retain args.
type Evaluator func(b *meter.Budget, args []datum.Value) (datum.Value, error)

var extensions = struct {
	all    []*Extension
	byName map[string]*function
}{byName: map[string]*function{}}

// Register adds functions. It may only be called while packages are initialized.
func Register(fs ...Extension) {
	for _, f := range fs {
		if FunctionKindOf(f.Name) != "" {
			panic("expr: function " + f.Name + " already exists")
		}
		entry := &function{call: f.Name, bind: f.bind, extension: &f}
		if f.Volatile && f.Scope == QueryOnly {
			entry.volatile = &volatile{kind: funckind.Random, value: func(Environment) (datum.Value, error) { return f.Eval(nil, nil) }}
		}
		extensions.all, extensions.byName[f.Name] = append(extensions.all, &f), entry
	}
}

// Extensions returns the registered functions. The caller must not modify them.
func Extensions() []*Extension { return extensions.all }

// ordinary describes the functions that are not extensions.
var ordinary Extension

func extensionOf(name string) *Extension {
	if f := extensions.byName[name]; f != nil {
		return f.extension
	}
	return &ordinary
}

// Since returns Extension.Since of a function.
func Since(name string) feature.Version { return extensionOf(name).Since }

// IsZoned reports whether a function reads the rules of time zones.
func IsZoned(name string) bool { return extensionOf(name).Pinned != nil }

// IsExtended reports whether a function needs expr.Extend.
func IsExtended(name string) bool {
	return extensionOf(name).Scope == Extended || extendedFunction(name) != nil
}

// NeedsQuery reports whether RETURNING and ON CONFLICT should leave a function to a query: its result
// could differ from that of a query, or its arguments must stay out of the log.
func NeedsQuery(name string) bool {
	f := extensionOf(name)
	return elementary(name) != nil || f.Scope != Everywhere && !f.Volatile && f.Pinned == nil
}

func (f *Extension) accepts(arguments int) bool {
	return arguments >= len(f.Parameters)-f.Optional && (f.Variadic || arguments <= len(f.Parameters))
}

func (f *Extension) bind(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	switch {
	case f.Scope == Everywhere, c.Local && !f.Volatile:
	case f.Scope == Extended && c.View:
		f, c.Marks.View = cmp.Or(f.Pinned, f), true
	default:
		what := "function " + name
		return operand.Operand{}, problem.New(problem.UnknownFunction, "%s is not supported here", what).WithState("0A000").
			Because(&funckind.SelectOnly{What: what, Name: name, Kind: FunctionKindOf(name)})
	}
	if !f.accepts(len(xs)) {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	c.Marks.Rich++
	c.Marks.Since = max(c.Marks.Since, f.Since)
	constants, evals, constant := make([]datum.Value, len(xs)), make([]operand.Func, len(xs)), true
	for i, x := range xs {
		x, err := c.ColumnKind(x)
		if err != nil {
			return operand.Operand{}, err
		}
		constants[i], evals[i], constant = x.Value, x.Run(), constant && x.Constant
	}
	eval := f.prepared(c.Budget, constants)
	if constant {
		if v, err := f.call(c.Budget, eval, slices.Clone(constants)); err == nil {
			return operand.Folded(v, f.Result, xs...), nil
		}
	}
	c.Priced = true
	return operand.Computed(f.Result, func(row datum.Row) (_ datum.Value, err error) {
		args := make([]datum.Value, len(evals))
		for i, argument := range evals {
			if args[i], err = argument(row); err != nil {
				return datum.Value{}, err
			}
		}
		b, _ := row.(*meter.Budget)
		return f.call(b, eval, args)
	}), nil
}

// Caller returns a function that evaluates f for one row at a time, each with a default Budget. It is
// not safe for concurrent use. See Prepare for constants.
func (f *Extension) Caller(constants []datum.Value) func(datum.Row) (datum.Value, error) {
	var eval Evaluator
	b, args := meter.DefaultBudget(), make([]datum.Value, len(constants))
	return func(row datum.Row) (_ datum.Value, err error) {
		defer operand.Catch(&err)
		if !f.accepts(len(args)) {
			return datum.Value{}, problem.New(problem.TypeMismatch, "function %s does not take %d arguments", f.Name, len(args))
		}
		if eval == nil {
			eval = f.prepared(b, constants)
		}
		b.Reset(meter.AllowanceOf(meter.DefaultSteps))
		for i := range args {
			if args[i] = constants[i]; args[i].IsNull() {
				args[i] = row.Column(i)
			}
			b.Grant(int(datum.CostOf(args[i]).Steps / datum.StepsToPass))
		}
		return f.call(b, eval, args)
	}
}

func (f *Extension) prepared(b *meter.Budget, constants []datum.Value) Evaluator {
	if f.Prepare == nil {
		return f.Eval
	}
	if constants = slices.Clone(constants); f.convert(b, constants) == nil {
		if eval := f.Prepare(b, constants); eval != nil {
			return eval
		}
	}
	return f.Eval
}

func (f *Extension) call(b *meter.Budget, eval Evaluator, args []datum.Value) (datum.Value, error) {
	if !f.CalledOnNull && slices.ContainsFunc(args, datum.Value.IsNull) {
		return datum.Value{}, nil
	}
	if err := f.convert(b, args); err != nil {
		return datum.Value{}, err
	}
	v, err := eval(b, args)
	if err = cmp.Or(err, datum.CheckTextSize(len(v.RawString())), b.Spend(datum.CostOf(v))); err != nil || v.IsNull() {
		return datum.Value{}, err
	}
	if v.Kind() == f.Result.Kind && (v.Kind() != datum.Decimal || v.Scale() == f.Result.Scale && v.FitsDecimal(f.Result)) {
		return v, nil
	}
	return convertCharged(b, v, f.Result)
}

// convert gives the arguments the kinds of the parameters.
func (f *Extension) convert(b *meter.Budget, args []datum.Value) (err error) {
	for i, v := range args {
		switch k := f.Parameters[min(i, len(f.Parameters)-1)]; {
		case k == v.Kind() || k == datum.Null || v.IsNull():
		case k == datum.BigInt && v.Kind().IsInteger():
			args[i] = datum.IntOf(k, v.Int())
		case k == datum.Decimal && v.Kind().IsInteger():
			args[i] = datum.ScaledOf(numeric.Int128Of(v.Int()), 0)
		case k == datum.Decimal || k == datum.List:
			return problem.New(problem.TypeMismatch, "argument %d of %s cannot be %s", i+1, f.Name, datum.TypeOf(v))
		default:
			if args[i], err = convertCharged(b, v, datum.TypeOfKind(k)); err != nil {
				return err
			}
		}
	}
	return nil
}

func convertCharged(b *meter.Budget, v datum.Value, t datum.Type) (datum.Value, error) {
	if err := b.Spend(datum.CastCost(v, t)); err != nil {
		return datum.Value{}, err
	}
	return datum.Convert(v, t)
}
