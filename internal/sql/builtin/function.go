// Package builtin implements SQL operators and functions on operands; it has no access to expression
// trees. All functions are in one table, from which docs/reference/sql/functions.md is generated.
package builtin

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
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

	extension *Extension // nil for a function of this package
}

// binder binds a call of a function. name is the name that was called, which may be an alias.
type binder func(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error)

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

// CallFunction builds a call of a function.
func CallFunction(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	name = withJSONB(c, name, xs)
	if c.View {
		if bind := viewFunction(name, xs); bind != nil {
			c.Marks.View = true
			return bind(c, name, xs)
		}
	}
	f := functionOf(name)
	if f == nil || f.bind == nil {
		return operand.Operand{}, unknownFunction(name)
	}
	return f.bind(c, CallName(name), xs)
}

// CallName returns DuckDB's name for a function that PostgreSQL's grammar makes of EXTRACT(… FROM
// …), TRIM(…) or POSITION(… IN …). Other names stay as they are.
func CallName(name string) string {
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

func wrongArguments(name string, xs []operand.Operand) error {
	types := make([]string, len(xs))
	for i, x := range xs {
		types[i] = x.Type.Declared()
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
func parameters(c *operand.Builder, name string, xs []operand.Operand, kinds ...datum.Kind) error {
	if len(xs) != len(kinds) {
		return wrongArguments(name, xs)
	}
	for i, x := range xs {
		if typing.ImplicitCost(x.Static(), kinds[i]) < 0 {
			return wrongArguments(name, xs)
		}
	}
	for i := range xs {
		var err error
		if xs[i], err = c.CastTo(xs[i], datum.TypeOfKind(kinds[i])); err != nil {
			return err
		}
	}
	return nil
}

// castPair casts a and then b implicitly.
func castPair(c *operand.Builder, a, b operand.Operand, aType, bType datum.Type) (x, y operand.Operand, err error) {
	if x, err = c.CastTo(a, aType); err != nil {
		return a, b, err
	}
	y, err = c.CastTo(b, bType)
	return x, y, err
}

// unaryKind chooses among the overloads of a function with one parameter. It returns the kind of
// the parameter.
func unaryKind(x operand.Operand, kinds []datum.Kind) (datum.Kind, bool) {
	var buf [40]typing.Signature
	overloads := buf[:0]
	for _, k := range kinds {
		// The second parameter is a placeholder whose cast costs nothing.
		overloads = append(overloads, typing.Signature{A: k, B: datum.TinyInt})
	}
	s, ok := typing.ChooseOverload(x.Static(), typing.Static{Type: datum.TypeOfKind(datum.TinyInt)}, overloads)
	return s.A, ok
}

// strict binds a function with one to three parameters of the given kinds. The result is NULL if an
// argument is.
func strict(t datum.Type, fn func(operand.Arguments) (datum.Value, error), kinds ...datum.Kind) binder {
	return func(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
		if err := parameters(c, name, xs, kinds...); err != nil {
			return operand.Operand{}, err
		}
		if x, ok := nullArgument(t, xs...); ok {
			return x, nil
		}
		switch len(xs) {
		case 1:
			return operand.Strict1(xs[0], t, func(v datum.Value) (datum.Value, error) { return fn(operand.Arguments{v}) }), nil
		case 2:
			return operand.Strict2(xs[0], xs[1], t, func(a, b datum.Value) (datum.Value, error) { return fn(operand.Arguments{a, b}) }), nil
		}
		return operand.StrictN(xs, t, func(vs []datum.Value) (datum.Value, error) { return fn(operand.Arguments{vs[0], vs[1], vs[2]}) }), nil
	}
}

// exactly refuses calls that do not have n arguments.
func exactly(n int, bind binder) binder {
	return func(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
		if len(xs) != n {
			return operand.Operand{}, wrongArguments(name, xs)
		}
		return bind(c, name, xs)
	}
}

// atLeast refuses calls that have fewer than n arguments.
func atLeast(n int, bind binder) binder {
	return func(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
		if len(xs) < n {
			return operand.Operand{}, wrongArguments(name, xs)
		}
		return bind(c, name, xs)
	}
}

// Exists reports whether CallFunction has a function of this name.
func Exists(name string) bool {
	f := functionOf(name)
	return f != nil && f.bind != nil
}

// costing returns fn as a function that pays price first.
func costing(price func(operand.Arguments) datum.Cost, fn func(operand.Arguments) (datum.Value, error)) operand.PayingFunc {
	return func(b *meter.Budget, v operand.Arguments) (datum.Value, error) {
		if b != nil && !b.Take(price(v)) {
			return datum.Value{}, b.Err()
		}
		return fn(v)
	}
}

// priced is strict for a function that can take more than linear time or memory.
func priced(t datum.Type, price func(operand.Arguments) datum.Cost, fn func(operand.Arguments) (datum.Value, error), kinds ...datum.Kind) binder {
	return func(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
		if err := parameters(c, name, xs, kinds...); err != nil {
			return operand.Operand{}, err
		}
		if x, ok := nullArgument(t, xs...); ok {
			return x, nil
		}
		return c.PayingStrict(t, costing(price, fn), xs...), nil
	}
}

// FunctionGroup is a section of docs/reference/sql/functions.md.
type FunctionGroup struct {
	Title     string
	Functions []Function
}

// Function describes a function of a FunctionGroup to users.
type Function struct {
	Names                       []string // all names, beginning with the one in Call
	Aliases                     []string // the names that users may write
	Call, About, Gives, Example string
	Volatile                    bool
}

// FunctionGroups returns the functions that work in every expression.
func FunctionGroups() []FunctionGroup {
	var out []FunctionGroup
	for _, g := range functionGroups() {
		shown := FunctionGroup{Title: g.title}
		for _, f := range g.functions {
			shown.Functions = append(shown.Functions, Function{
				Names:   append([]string{f.name()}, strings.Fields(f.aliases+" "+f.grammar)...),
				Aliases: strings.Fields(f.aliases),
				Call:    f.call, About: f.about, Gives: f.gives, Example: f.example, Volatile: f.volatile != nil,
			})
		}
		out = append(out, shown)
	}
	return out
}

// FunctionNames returns the names of all functions that users may call in queries, without those of
// operators, in the order of the alphabet.
func FunctionNames() []string {
	names := maps.Clone(selectFunctions())
	for _, name := range functionNames() {
		names[name] = funckind.Plain
	}
	maps.DeleteFunc(names, func(name string, kind funckind.FunctionKind) bool {
		return kind == funckind.Refused || name[0] < 'a' || name[0] > 'z'
	})
	return slices.Sorted(maps.Keys(names))
}
