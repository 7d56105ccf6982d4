package expr

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
)

// function is an SQL function. Everything that this package knows of functions follows from these
// entries: how calls are bound, which names hints suggest, which functions are volatile, and
// docs/reference/sql/functions.md.
type function struct {
	call    string // the call, with optional arguments in brackets: "left(text, count)"
	aliases string // other names, separated by spaces
	grammar string // the name that PostgreSQL's grammar gives it, if DuckDB has another
	about   string // what it returns; empty if people write an operator instead
	gives   string // the type of the result, if it depends on the arguments
	example string // a call, which a test evaluates here and in DuckDB

	bind     binder    // nil for a volatile function
	volatile *volatile // nil if the result depends on the arguments alone
}

// binder binds a call of a function. name is the name that was called, which may be an alias.
type binder func(c *compiler, name string, xs []operand) (operand, error)

// name returns the function's name.
func (f *function) name() string {
	name, _, _ := strings.Cut(f.call, "(")
	return name
}

// group is a section of docs/reference/sql/functions.md.
type group struct {
	title     string
	functions []function
}

// functionGroups returns all functions of this package.
func functionGroups() []group {
	return []group{
		{"Text", slices.Concat(textFunctions(), textPartFunctions(), textMakeFunctions())},
		{"Regular expressions", regexpFunctions()},
		{"Numbers", mathFunctions()},
		{"Dates and times", slices.Concat(timeFunctions(), timeMakeFunctions())},
		{"Lists", listFunctions()},
		{"JSON", jsonFunctions()},
		{"JSONB", jsonbFunctions()},
		{"Conditional expressions", conditionalFunctions()},
		{"Time, ids and the user", volatileFunctions()},
	}
}

// functions maps each name and alias to its entry in functionGroups.
var functions struct {
	once   sync.Once
	byName map[string]*function
}

// functionOf returns the function called name, which must be in lower case, or nil if there is
// none.
func functionOf(name string) *function {
	functions.once.Do(func() {
		functions.byName = map[string]*function{}
		for _, g := range functionGroups() {
			for _, f := range g.functions {
				for _, name := range append(strings.Fields(f.aliases+" "+f.grammar), f.name()) {
					functions.byName[name] = &f
				}
			}
		}
	})
	return cmp.Or(functions.byName[name], extensions.byName[name])
}

// bindCall binds a function call.
func (c *compiler) bindCall(n Call) (operand, error) {
	if isMarker(n) {
		return c.bindMarked(n)
	}
	if n.Name == postgresInput && !c.inInput {
		c.inInput = true
		defer func() { c.inInput = false }()
	}
	xs, err := c.bindAll(n.Args)
	if err != nil {
		return operand{}, err
	}
	if n.Name == attempt && len(xs) == 1 {
		return c.bindAttempt(xs)
	}
	n.Name = c.withJSONB(n.Name, xs)
	f := functionOf(n.Name)
	if f == nil || f.bind == nil {
		return operand{}, unknownFunction(n.Name)
	}
	return f.bind(c, callName(n.Name), xs)
}

// callName returns DuckDB's name for a function that PostgreSQL's grammar makes of EXTRACT(… FROM
// …), TRIM(…) or POSITION(… IN …). Other names stay as they are.
func callName(name string) string {
	if f := functionOf(name); f != nil && f.grammar == name {
		return f.name()
	}
	return name
}

// functionNames returns the names that a hint may suggest.
func functionNames() []string {
	functionOf("")
	var names []string
	for name, f := range functions.byName {
		if f.about != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func wrongArguments(name string, xs []operand) error {
	types := make([]string, len(xs))
	for i, x := range xs {
		types[i] = x.typ.Declared()
	}
	list := strings.Join(types, ", ")
	p := problem.New(problem.TypeMismatch, "no function %s(%s)", name, list).WithReason(problem.WrongArguments).About(list)
	if f := functionOf(name); f != nil && f.about != "" {
		return p.WithHint("it is %s: check the number and types of the arguments, or cast them", f.call)
	}
	return p.WithHint("check the number and types of the arguments, or cast them")
}

// parameters casts the arguments of a call to the kinds of the function's parameters. The function
// must have one overload with this number of parameters.
func (c *compiler) parameters(name string, xs []operand, kinds ...Kind) error {
	if len(xs) != len(kinds) {
		return wrongArguments(name, xs)
	}
	for i, x := range xs {
		if implicitCost(x.static(), kinds[i]) < 0 {
			return wrongArguments(name, xs)
		}
	}
	for i := range xs {
		var err error
		if xs[i], err = c.castTo(xs[i], typeOf(kinds[i])); err != nil {
			return err
		}
	}
	return nil
}

// unaryKind chooses among the overloads of a function with one parameter. It returns the kind of
// the parameter.
func unaryKind(x operand, kinds []Kind) (Kind, bool) {
	var buf [40]signature
	overloads := buf[:0]
	for _, k := range kinds {
		overloads = append(overloads, signature{k, Null})
	}
	s, ok := chooseOverload(x.static(), staticType{Type: typeOf(tinyInt)}, withAnySecond(overloads))
	return s.a, ok
}

// withAnySecond gives each overload a second parameter whose cast costs nothing.
func withAnySecond(overloads []signature) []signature {
	for i := range overloads {
		overloads[i].b = tinyInt
	}
	return overloads
}

// arguments holds the values of a call with up to three arguments.
type arguments [3]Value

// strict binds a function with one to three parameters of the given kinds. The result is NULL if an
// argument is.
func strict(t Type, fn func(arguments) (Value, error), kinds ...Kind) binder {
	return func(c *compiler, name string, xs []operand) (operand, error) {
		if err := c.parameters(name, xs, kinds...); err != nil {
			return operand{}, err
		}
		if x, ok := nullArgument(t, xs...); ok {
			return x, nil
		}
		switch len(xs) {
		case 1:
			return strict1(xs[0], t, func(v Value) (Value, error) { return fn(arguments{v}) }), nil
		case 2:
			return strict2(xs[0], xs[1], t, func(a, b Value) (Value, error) { return fn(arguments{a, b}) }), nil
		}
		return strictN(xs, t, func(vs []Value) (Value, error) { return fn(arguments{vs[0], vs[1], vs[2]}) }), nil
	}
}

// exactly refuses calls that do not have n arguments.
func exactly(n int, bind binder) binder {
	return func(c *compiler, name string, xs []operand) (operand, error) {
		if len(xs) != n {
			return operand{}, wrongArguments(name, xs)
		}
		return bind(c, name, xs)
	}
}

// atLeast refuses calls that have fewer than n arguments.
func atLeast(n int, bind binder) binder {
	return func(c *compiler, name string, xs []operand) (operand, error) {
		if len(xs) < n {
			return operand{}, wrongArguments(name, xs)
		}
		return bind(c, name, xs)
	}
}
