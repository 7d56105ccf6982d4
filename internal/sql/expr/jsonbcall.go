package expr

import (
	"cmp"
	"slices"
	"strings"
)

// JSONBFunction is a function of JSONB. DuckDB has none of them, and calls this implementation.
type JSONBFunction struct {
	Name   string
	Result Kind

	// parameters has a letter for each parameter: j for JSONB, t for text, p for a list of texts, k for
	// a key or an index, d for k or p, b for BOOLEAN, and a for any type. The last parameter is
	// optional if ? follows, and occurs any number of times if * follows.
	parameters                string
	arguments, about, example string // for the manual; empty if only Kalam's macros call the function
	eval                      func(b *Budget, v []Value) (Value, error)
}

// JSONBFunctions returns all functions of JSONB.
func JSONBFunctions() []JSONBFunction {
	return slices.Concat(jsonbReaders(), jsonbInspectors(), jsonbBuilders(), []JSONBFunction{
		{Name: "kalam_jsonb_lines", parameters: "jt", Result: Text, eval: memberLines},
		{Name: "kalam_jsonb_merge", parameters: "j", Result: JSONB, eval: mergeObjects},
	})
}

// JSONBOperator is an operator of PostgreSQL that DuckDB cannot parse.
type JSONBOperator struct{ Symbol, StandIn, Function string }

// JSONBOperators returns these operators, longest first. Stored queries contain the stand-ins.
func JSONBOperators() []JSONBOperator {
	return []JSONBOperator{
		{"#>>", "@/>>", "jsonb_get_path_text"},
		{"#>", "@/>", "jsonb_get_path"},
		{"#-", "@/-", "jsonb_delete_path"},
		{"?|", "@^|", "jsonb_exists_any"},
		{"?&", "@^&", "jsonb_exists_all"},
		{"?", "@^", "jsonb_exists"},
	}
}

// JSONBTableFunctions returns the functions of JSONB that return rows.
func JSONBTableFunctions() []string {
	return []string{"jsonb_array_elements", "jsonb_array_elements_text", "jsonb_object_keys", "jsonb_each", "jsonb_each_text"}
}

// jsonbKinds returns the functions that Kalam adds to DuckDB.
func jsonbKinds() map[string]FunctionKind {
	kinds := map[string]FunctionKind{"jsonb_agg": Aggregate, "jsonb_object_agg": Aggregate}
	for _, f := range jsonbFunctions() {
		kinds[f.name()] = Plain
	}
	for _, op := range JSONBOperators() {
		kinds[op.StandIn] = Plain
	}
	for _, name := range JSONBTableFunctions() {
		kinds[name] = Plain
	}
	return kinds
}

func jsonbFunctions() (all []function) {
	for _, f := range JSONBFunctions() {
		if f.about != "" {
			all = append(all, function{call: f.Name + "(" + f.arguments + ")", about: f.about, example: f.Name + "(" + f.example + ")", bind: f.bind})
		}
	}
	return all
}

// Compile returns a program that calls f with the columns of its row. An argument that is not NULL
// in constants has that value in every row.
func (f JSONBFunction) Compile(types []Type, constants []Value) (*Program, error) {
	c := compiler{meter: meter{budget: DefaultBudget()}}
	xs := make([]operand, len(types))
	for i, t := range types {
		if v := constants[i]; v.kind != Null {
			c.budget.Grant(v.Size())
			xs[i] = constantOf(v, t)
		} else {
			xs[i], c.columns = computed(t, func(row Row) (Value, error) { return row.Column(i), nil }), append(c.columns, i)
		}
	}
	x, err := f.bind(&c, f.Name, xs)
	return c.program(x), err
}

func (f JSONBFunction) bind(c *compiler, name string, xs []operand) (operand, error) {
	c.marks.rich++
	letters := strings.TrimRight(f.parameters, "?*")
	repeat := f.parameters[len(letters):]
	if len(xs) < len(letters)-len(repeat) || len(xs) > len(letters) && repeat != "*" {
		return operand{}, wrongArguments(name, xs)
	}
	args := make([]operand, len(xs))
	for i, x := range xs {
		letter := letters[min(i, len(letters)-1)]
		if !jsonbAccepts(letter, x.typ) {
			return operand{}, wrongArguments(name, xs)
		}
		x, err := c.jsonbArgument(letter, x)
		if err != nil {
			return operand{}, err
		}
		args[i] = c.charged(x, jsonPrice)
	}
	converts := letters == "a" // the others get their numbers from JSONB arguments
	trims := converts && c.inexact
	c.marks.exact = c.marks.exact || converts
	list := applyN(args, listType(Type{}), func(vs []Value) (Value, error) { return ListOf(slices.Clone(vs)), nil })
	return c.paying(typeOf(f.Result), func(b *Budget, v arguments) (Value, error) {
		if f.parameters != "a*" && slices.ContainsFunc(*v[0].list, Value.IsNull) {
			return Value{}, nil
		}
		r, err := f.eval(b, *v[0].list)
		if trims {
			r = WithoutScales(r)
		}
		return r, cmp.Or(err, checkTextSize(len(r.str)), b.Spend(costOf(r)))
	}, list), nil
}

func jsonbAccepts(letter byte, t Type) bool {
	letters := "a"
	switch k := t.Kind; {
	case k == Null:
		return true
	case k == Text:
		letters = "ajtpkdb"
	case k == List:
		letters = "ajpd"
	case isInteger(k):
		letters = "ajkd"
	case k == Bool:
		letters = "ajb"
	case k.IsJSON() || isNumeric(k):
		letters = "aj"
	}
	return strings.IndexByte(letters, letter) >= 0
}

func (c *compiler) jsonbArgument(letter byte, x operand) (operand, error) {
	switch k := x.typ.Kind; {
	case letter == 'a':
		return x, nil
	case letter == 'j':
		return c.castTo(x, typeOf(JSONB))
	case letter == 'b':
		return c.castTo(x, typeOf(Bool))
	case k == List:
		return c.castTo(x, listType(typeOf(Text)))
	case letter == 'p':
		return strict1(c.charged(x, perByte(64, bytesOfElement)), listType(typeOf(Text)), func(v Value) (Value, error) { return textArray(v.str) }), nil
	case isInteger(k):
		return c.castTo(x, typeOf(Integer))
	}
	return x, nil
}

// jsonbOverload returns the function that an operator or function of other types stands for with
// these operands, or "".
func jsonbOverload(name string, a, b operand) string {
	left, either := a.typ.Kind == JSONB, a.typ.Kind.IsJSON() || b.typ.Kind.IsJSON()
	documents := func() bool {
		return (a.typ.Kind.IsJSON() || a.static().lit == stringLit) && (b.typ.Kind.IsJSON() || b.static().lit == stringLit)
	}
	switch {
	case !either:
	case left && (name == "->" || name == "list_extract"):
		return "jsonb_get"
	case left && name == "->>":
		return "jsonb_get_text"
	case left && name == "-":
		return "jsonb_delete"
	case name == "||" && (left || b.typ.Kind == JSONB) && documents():
		return "jsonb_concat"
	case name == "list_has_all" && (left || b.typ.Kind == JSONB || documents()):
		return "jsonb_contains"
	}
	return ""
}

// withJSONB adapts a call to its JSONB arguments, and returns the name of the function to bind.
func (c *compiler) withJSONB(name string, xs []operand) string {
	for i, x := range xs {
		if x.typ.Kind == JSONB && strings.HasPrefix(name, "json_") {
			xs[i] = c.convert(x, typeOf(JSON))
		}
	}
	if len(xs) == 2 {
		return cmp.Or(jsonbOverload(name, xs[0], xs[1]), name)
	}
	return name
}
