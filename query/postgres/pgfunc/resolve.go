package pgfunc

import (
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// overload is a Signature whose declaration has been parsed.
type overload struct {
	Signature
	name, result string
	params       []string
	required     int
	variadic     bool
	candidate    *candidate // nil for a built-in function
}

func parseOverload(s Signature) overload {
	name, rest, _ := strings.Cut(s.Declaration, "(")
	list, result, _ := strings.Cut(rest, ")")
	o := overload{Signature: s, name: name, result: strings.TrimSpace(result)}
	for p := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		if o.variadic = strings.Contains(p, "..."); !strings.Contains(p, "?") {
			o.required++
		}
		o.params = append(o.params, strings.Trim(p, "?."))
	}
	return o
}

func (o overload) param(i int) string { return o.params[min(i, len(o.params)-1)] }

// paramType is the zero Type for a polymorphic parameter.
func (o overload) paramType(i int) pgvalue.Type {
	if o.candidate != nil && o.param(i) != "any" {
		return o.candidate.types[i].Type
	}
	return pgvalue.Named(o.param(i))
}

// builtinOverloads is filled on first use, because the signatures refer to Call.
var builtinOverloads struct {
	once   sync.Once
	byName map[string][]overload
}

func (e *Env) overloads(name string) []overload {
	b := &builtinOverloads
	b.once.Do(func() {
		b.byName = map[string][]overload{}
		for _, s := range slices.Concat(arithmeticSignatures(), mathSignatures(), aggregateSignatures(),
			statisticsSignatures(), searchSignatures(), windowSignatures(), systemSignatures(), librarySignatures(), citextSignatures()) {
			o := parseOverload(s)
			b.byName[o.name] = append(b.byName[o.name], o)
		}
	})
	var all []overload
	if e.Functions != nil {
		for _, s := range e.Functions(name) {
			if o := parseOverload(s); o.name == name {
				all = append(all, o)
			}
		}
	}
	return append(all, b.byName[name]...)
}

// elementType returns the type that anyelement stands for in a call.
func (o overload) elementType(args []Expr) (pgvalue.Type, bool) {
	var elements []Expr
	for i, x := range args {
		switch p := o.param(i); {
		case x.Type.OID == pgvalue.Unknown, p == "any", !strings.HasPrefix(p, "any"):
		case p == "anyarray" && x.Type.IsArray():
			elements = append(elements, Expr{Type: baseOf(x.Type)})
		case p == "anyarray", p == "anynonarray" && x.Type.IsArray(), p == "anyenum" && x.Type.Held.Enum == nil:
			return x.Type, false
		default:
			elements = append(elements, x)
		}
	}
	t, err := commonType("argument", elements)
	return t, err == nil && (!t.IsArray() || !slices.Contains(o.params, "anyarray")) &&
		!slices.ContainsFunc(elements, func(x Expr) bool { return !canCast(x.Type, t, Implicit) })
}

func (o overload) accepts(args []Expr) bool {
	if len(args) < o.required || len(args) > len(o.params) && !o.variadic {
		return false
	}
	for i, x := range args {
		if !strings.HasPrefix(o.param(i), "any") && !canCast(x.Type, o.paramType(i), Implicit) {
			return false
		}
	}
	_, ok := o.elementType(args)
	return ok
}

// matches counts the arguments that satisfy a test.
func (o overload) matches(args []Expr, test func(arg, param pgvalue.Type) bool) (n int) {
	for i, x := range args {
		if test(x.Type, o.paramType(i)) {
			n++
		}
	}
	return n
}

func keepBest(all []overload, score func(overload) int) []overload {
	best := 0
	for _, o := range all {
		best = max(best, score(o))
	}
	return slices.DeleteFunc(all, func(o overload) bool { return score(o) < best })
}

// resolve chooses an overload by the rules in the chapter "Type Conversion" of PostgreSQL's manual.
func resolve(all []overload, c Call) (overload, error) {
	all = slices.DeleteFunc(all, func(o overload) bool { return !o.accepts(c.Args) })
	exact := func(arg, param pgvalue.Type) bool { return arg.OID == param.OID }
	assumed := assumeSameType(c.Args)
	for _, o := range all {
		if o.matches(c.Args, exact) == len(c.Args) || isOperatorName(c.Name) && o.matches(assumed, exact) == len(c.Args) {
			return o, nil
		}
	}
	all = keepBest(all, func(o overload) int { return o.matches(c.Args, exact) })
	all = keepBest(all, func(o overload) int {
		return o.matches(c.Args, func(arg, param pgvalue.Type) bool {
			return exact(arg, param) || isPreferred(param) && categoryOf(arg) == categoryOf(param)
		})
	})
	for i, x := range c.Args {
		if x.Type.OID == pgvalue.Unknown && len(all) > 1 {
			all = narrowForUnknown(all, i)
		}
	}
	found := len(all)
	if found > 1 {
		all = slices.DeleteFunc(all, func(o overload) bool { return !o.accepts(assumed) })
	}
	if len(all) != 1 {
		return overload{}, unresolved(c, found)
	}
	return all[0], nil
}

// assumeSameType gives unknown arguments the type of the others, if those have only one.
func assumeSameType(args []Expr) []Expr {
	known := slices.DeleteFunc(slices.Clone(args), func(x Expr) bool { return x.Type.OID == pgvalue.Unknown })
	if known = slices.CompactFunc(known, func(a, b Expr) bool { return a.Type.OID == b.Type.OID }); len(known) == 1 {
		return slices.Repeat(known, len(args))
	}
	return args
}

// narrowForUnknown prefers strings for argument i, and then the preferred type of the only category.
func narrowForUnknown(all []overload, i int) []overload {
	prefer := func(test func(pgvalue.Type) bool) {
		if slices.ContainsFunc(all, func(o overload) bool { return test(o.paramType(i)) }) {
			all = slices.DeleteFunc(all, func(o overload) bool { return !test(o.paramType(i)) })
		}
	}
	prefer(func(t pgvalue.Type) bool { return categoryOf(t) == 'S' })
	if !slices.ContainsFunc(all, func(o overload) bool { return categoryOf(o.paramType(i)) != categoryOf(all[0].paramType(i)) }) {
		prefer(isPreferred)
	}
	return all
}

func isOperatorName(name string) bool { return strings.Trim(name, "+-*/<>=~!@#%^&|`?") == "" }

func unresolved(c Call, candidates int) error { return unresolvedAs("function "+c.Name, c, candidates) }

func unresolvedAs(label string, c Call, candidates int) error {
	types := make([]string, len(c.Args))
	for i, x := range c.Args {
		types[i] = x.Type.String()
		if named := i - len(c.Args) + len(c.Names); named >= 0 {
			types[i] = c.Names[named] + " => " + types[i]
		}
	}
	reason, state := "does not exist", "42883"
	if candidates > 0 {
		reason, state = "is not unique", "42725"
	}
	p := problem.New(problem.UnknownFunction, "%s(%s) %s", label, strings.Join(types, ", "), reason)
	if isOperatorName(c.Name) && len(types) > 0 {
		p = problem.New(problem.UnknownFunction, "operator %s: %s", reason, strings.Join(slices.Insert(types, len(types)-1, c.Name), " "))
	}
	if extension := ExtensionOf(c.Name); extension != "" && !isOperatorName(c.Name) {
		return p.WithHint("it needs CREATE EXTENSION %q, and an argument may need an explicit cast", extension).WithState(state)
	}
	return p.WithHint("an argument may need an explicit cast").WithState(state)
}

// coerceArguments converts args in place, and returns the type of the result.
func (e *Env) coerceArguments(o overload, args []Expr) (_ pgvalue.Type, err error) {
	element, _ := o.elementType(args)
	var bases []pgvalue.Type
	var polymorphic []int
	for i, x := range args {
		t, p := o.paramType(i), o.param(i)
		switch {
		case t.OID != 0:
		case p == "any" && x.Type.OID == pgvalue.Unknown:
			t = pgvalue.Builtin(pgvalue.Text)
		case p == "any", isVectorType(x.Type) && baseOf(x.Type).OID == element.OID:
			continue
		case p == "anyarray":
			t, polymorphic = element.Array(), append(polymorphic, i)
		default:
			t, polymorphic = element, append(polymorphic, i)
		}
		if args[i], err = e.Coerce(x, t, Implicit); err != nil {
			return t, err
		}
		if slices.Contains(polymorphic, i) && !x.Null && baseOf(t).OID == pgvalue.Numeric {
			bases = append(bases, baseOf(args[i].Type))
		}
	}
	if bases != nil {
		element = withBase(element, covering(bases))
		for _, i := range polymorphic {
			args[i] = heldAs(args[i], withBase(args[i].Type, baseOf(element)))
		}
	}
	return o.resultType(element, args), nil
}

func (o overload) resultType(element pgvalue.Type, args []Expr) pgvalue.Type {
	switch i := slices.Index(o.params, "anyarray"); {
	case o.result == "anyarray" && i >= 0 && i < len(args):
		return withBase(args[i].Type, element)
	case o.result == "anyarray":
		return element.Array()
	case strings.HasPrefix(o.result, "any"):
		return element
	}
	return pgvalue.Named(o.result)
}
