package expr

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
)

// Extension is a scalar function that another package implements. It works in expressions, where it
// needs feature.Transactions, and in DuckDB. Log entries refer to it by name, so its results and
// prices must not change after a release.
type Extension struct {
	Name string
	// Parameters are the kinds that arguments are converted to. Null accepts any value, List any list,
	// and Decimal an integer or a decimal of any scale.
	Parameters []Kind
	Optional   int  // how many of the last parameters may be omitted
	Variadic   bool // the last parameter repeats
	// Result is the type that results are converted to. It is not a list or an enum. A function can
	// return a list as JSON, which its caller casts.
	Result Type
	// CalledOnNull is false if a NULL argument makes the result NULL.
	CalledOnNull bool
	// QueryOnly restricts the function to DuckDB and CompileLocal, because replicas could compute
	// different results.
	QueryOnly bool
	// Volatile makes DuckDB call the function, which has no parameters, for each row. If it is also
	// QueryOnly, it is of kind Random: the node that proposes a write calls it.
	Volatile bool
	// Construct, if not empty, names a QueryOnly function in errors.
	Construct string

	Eval Evaluator
	// Prepare, if not nil, may return a faster replacement for Eval. An argument that is not NULL in
	// constants has that value in every call.
	Prepare func(b *Budget, constants []Value) Evaluator
}

// Evaluator computes an Extension. The sizes of the arguments and the result are charged for it, and it
// must charge b before any work that is not linear in the arguments. It is called concurrently, and
// must not retain args.
type Evaluator func(b *Budget, args []Value) (Value, error)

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
		entry := &function{call: f.Name, bind: f.bind}
		if f.Volatile && f.QueryOnly {
			entry.volatile = &volatile{kind: Random, value: func(Session) (Value, error) { return f.Eval(nil, nil) }}
		}
		extensions.all, extensions.byName[f.Name] = append(extensions.all, &f), entry
	}
}

// Extensions returns the registered functions. The caller must not modify them.
func Extensions() []*Extension { return extensions.all }

// CompileLocal is Compile for an expression that only this node evaluates.
func CompileLocal(n Node, fields []Field) (*Program, error) {
	return (&compiler{fields: fields, local: true, meter: meter{budget: DefaultBudget()}}).compile(n, false)
}

func (f *Extension) accepts(arguments int) bool {
	return arguments >= len(f.Parameters)-f.Optional && (f.Variadic || arguments <= len(f.Parameters))
}

func (f *Extension) bind(c *compiler, name string, xs []operand) (operand, error) {
	if f.QueryOnly && (!c.local || f.Volatile) {
		what := cmp.Or(f.Construct, "function "+name)
		return operand{}, problem.New(problem.UnknownFunction, "%s is not supported here", what).WithState("0A000").
			Because(&SelectOnly{What: what, Name: name, Kind: FunctionKindOf(name)})
	}
	if !f.accepts(len(xs)) {
		return operand{}, wrongArguments(name, xs)
	}
	c.marks.rich++
	constants, evals, constant := make([]Value, len(xs)), make([]evalFn, len(xs)), true
	for i, x := range xs {
		x, err := c.columnKind(x)
		if err != nil {
			return operand{}, err
		}
		constants[i], evals[i], constant = x.val, x.run(), constant && x.constant
	}
	eval := f.prepared(c.budget, constants)
	if constant {
		if v, err := f.call(c.budget, eval, slices.Clone(constants)); err == nil {
			return folded(v, f.Result, xs...), nil
		}
	}
	c.priced = true
	return computed(f.Result, func(row Row) (_ Value, err error) {
		args := make([]Value, len(evals))
		for i, argument := range evals {
			if args[i], err = argument(row); err != nil {
				return Value{}, err
			}
		}
		b, _ := row.(*Budget)
		return f.call(b, eval, args)
	}), nil
}

// Caller returns a function that evaluates f for one row at a time, each with a default Budget. It is
// not safe for concurrent use. See Prepare for constants.
func (f *Extension) Caller(constants []Value) func(Row) (Value, error) {
	var eval Evaluator
	b, args := DefaultBudget(), make([]Value, len(constants))
	return func(row Row) (_ Value, err error) {
		defer catch(&err)
		if !f.accepts(len(args)) {
			return Value{}, problem.New(problem.TypeMismatch, "function %s does not take %d arguments", f.Name, len(args))
		}
		if eval == nil {
			eval = f.prepared(b, constants)
		}
		b.Reset(AllowanceOf(DefaultSteps))
		for i := range args {
			if args[i] = constants[i]; args[i].kind == Null {
				args[i] = row.Column(i)
			}
			b.Grant(int(costOf(args[i]).Steps / stepsToPass))
		}
		return f.call(b, eval, args)
	}
}

func (f *Extension) prepared(b *Budget, constants []Value) Evaluator {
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

func (f *Extension) call(b *Budget, eval Evaluator, args []Value) (Value, error) {
	if !f.CalledOnNull && slices.ContainsFunc(args, Value.IsNull) {
		return Value{}, nil
	}
	if err := f.convert(b, args); err != nil {
		return Value{}, err
	}
	v, err := eval(b, args)
	if err = cmp.Or(err, checkTextSize(len(v.str)), b.Spend(costOf(v))); err != nil || v.kind == Null {
		return Value{}, err
	}
	if v.kind == f.Result.Kind && (v.kind != Decimal || v.scale == f.Result.Scale && v.FitsDecimal(f.Result)) {
		return v, nil
	}
	return convertCharged(b, v, f.Result)
}

// convert gives the arguments the kinds of the parameters.
func (f *Extension) convert(b *Budget, args []Value) (err error) {
	for i, v := range args {
		switch k := f.Parameters[min(i, len(f.Parameters)-1)]; {
		case k == v.kind || k == Null || v.kind == Null:
		case k == BigInt && isInteger(v.kind):
			args[i].kind = k
		case k == Decimal && isInteger(v.kind):
			args[i] = decimalOf(int128Of(v.Int()), 0)
		case k == Decimal || k == List:
			return problem.New(problem.TypeMismatch, "argument %d of %s cannot be %s", i+1, f.Name, TypeOf(v))
		default:
			if args[i], err = convertCharged(b, v, typeOf(k)); err != nil {
				return err
			}
		}
	}
	return nil
}

func convertCharged(b *Budget, v Value, t Type) (Value, error) {
	if err := b.Spend(CastCost(v, t)); err != nil {
		return Value{}, err
	}
	return Convert(v, t)
}

// Regexp is a regular expression whose searches can be charged to a Budget.
type Regexp struct{ pattern }

// CompileRegexp charges b, and compiles a pattern in the syntax of package regexp. With longest, the
// longest of the leftmost matches is preferred.
func CompileRegexp(b *Budget, text string, longest bool) (Regexp, error) {
	if err := b.Spend(parseCost(text, false)); err != nil {
		return Regexp{}, err
	}
	p, err := newPattern(b, text)
	if p.longest = longest; err == nil && longest {
		p.Longest()
	}
	return Regexp{p}, err
}

// Charge charges b for finding the first match in s, or all matches.
func (r Regexp) Charge(b *Budget, s string, all bool) error { return r.pay(b, s, all) }
