package builtin

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/jsonb"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// JSONBFunction is a function of JSONB. DuckDB has none of them, and calls this implementation.
type JSONBFunction struct {
	Name   string
	Result datum.Kind

	// parameters has a letter for each parameter: j for JSONB, t for text, p for a list of texts, k for
	// a key or an index, d for k or p, b for BOOLEAN, and a for any type. The last parameter is
	// optional if ? follows, and occurs any number of times if * follows.
	parameters                string
	arguments, about, example string // for the manual; empty if only Kalam's macros call the function
	eval                      func(b *meter.Budget, v []datum.Value) (datum.Value, error)
}

// JSONBFunctions returns all functions of JSONB.
func JSONBFunctions() []JSONBFunction {
	return slices.Concat(jsonbReaders(), jsonbInspectors(), jsonbBuilders(), []JSONBFunction{
		{Name: "kalam_jsonb_lines", parameters: "jt", Result: datum.Text, eval: jsonb.MemberLines},
		jsonbMerge(),
	})
}

// jsonbMerge is the last step of jsonb_object_agg.
func jsonbMerge() JSONBFunction {
	return JSONBFunction{Name: "kalam_jsonb_merge", parameters: "j", Result: datum.JSONB, eval: jsonb.MergeObjects}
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
func jsonbKinds() map[string]funckind.FunctionKind {
	kinds := map[string]funckind.FunctionKind{"jsonb_agg": funckind.Aggregate, "jsonb_object_agg": funckind.Aggregate}
	for _, f := range jsonbFunctions() {
		kinds[f.name()] = funckind.Plain
	}
	for _, op := range JSONBOperators() {
		kinds[op.StandIn] = funckind.Plain
	}
	for _, name := range JSONBTableFunctions() {
		kinds[name] = funckind.Plain
	}
	return kinds
}

func jsonbFunctions() (all []function) {
	for _, f := range JSONBFunctions() {
		if f.about != "" {
			all = append(all, function{call: f.Name + "(" + f.arguments + ")", about: f.about, example: f.Name + "(" + f.example + ")", bind: f.Bind})
		}
	}
	return all
}

// Bind builds a call of f.
func (f JSONBFunction) Bind(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	c.Marks.Rich++
	letters := strings.TrimRight(f.parameters, "?*")
	repeat := f.parameters[len(letters):]
	if len(xs) < len(letters)-len(repeat) || len(xs) > len(letters) && repeat != "*" {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	args := make([]operand.Operand, len(xs))
	for i, x := range xs {
		letter := letters[min(i, len(letters)-1)]
		if !jsonbAccepts(letter, x.Type) {
			return operand.Operand{}, wrongArguments(name, xs)
		}
		x, err := jsonbArgument(c, letter, x)
		if err != nil {
			return operand.Operand{}, err
		}
		args[i] = c.Charged(x, datum.JSONPrice)
	}
	converts := letters == "a" // the others get their numbers from JSONB arguments
	trims := converts && c.Inexact
	c.Marks.Exact = c.Marks.Exact || converts
	list := operand.ApplyN(args, datum.ListType(datum.Type{}), func(vs []datum.Value) (datum.Value, error) { return datum.ListOf(slices.Clone(vs)), nil })
	return c.Paying(datum.TypeOfKind(f.Result), func(b *meter.Budget, v operand.Arguments) (datum.Value, error) {
		if f.parameters != "a*" && slices.ContainsFunc(*v[0].RawList(), datum.Value.IsNull) {
			return datum.Value{}, nil
		}
		r, err := f.eval(b, *v[0].RawList())
		if trims {
			r = datum.WithoutScales(r)
		}
		return r, cmp.Or(err, datum.CheckTextSize(len(r.RawString())), b.Spend(datum.CostOf(r)))
	}, list), nil
}

func jsonbAccepts(letter byte, t datum.Type) bool {
	letters := "a"
	switch k := t.Kind; {
	case k == datum.Null:
		return true
	case k == datum.Text:
		letters = "ajtpkdb"
	case k == datum.List:
		letters = "ajpd"
	case k.IsInteger():
		letters = "ajkd"
	case k == datum.Bool:
		letters = "ajb"
	case k.IsJSON() || k.IsNumeric():
		letters = "aj"
	}
	return strings.IndexByte(letters, letter) >= 0
}

func jsonbArgument(c *operand.Builder, letter byte, x operand.Operand) (operand.Operand, error) {
	switch k := x.Type.Kind; {
	case letter == 'a':
		return x, nil
	case letter == 'j':
		return c.CastTo(x, datum.TypeOfKind(datum.JSONB))
	case letter == 'b':
		return c.CastTo(x, datum.TypeOfKind(datum.Bool))
	case k == datum.List:
		return c.CastTo(x, datum.ListType(datum.TypeOfKind(datum.Text)))
	case letter == 'p':
		return operand.Strict1(c.Charged(x, datum.PerByte(64, datum.BytesOfElement)), datum.ListType(datum.TypeOfKind(datum.Text)), func(v datum.Value) (datum.Value, error) { return datum.TextArray(v.RawString()) }), nil
	case k.IsInteger():
		return c.CastTo(x, datum.TypeOfKind(datum.Integer))
	}
	return x, nil
}

// jsonbOverload returns the function that an operator or function of other types stands for with
// these operands, or "".
func jsonbOverload(name string, a, b operand.Operand) string {
	left, either := a.Type.Kind == datum.JSONB, a.Type.Kind.IsJSON() || b.Type.Kind.IsJSON()
	documents := func() bool {
		return (a.Type.Kind.IsJSON() || a.Static().Literal == typing.StringLiteral) && (b.Type.Kind.IsJSON() || b.Static().Literal == typing.StringLiteral)
	}
	switch {
	case !either:
	case left && (name == "->" || name == "list_extract"):
		return "jsonb_get"
	case left && name == "->>":
		return "jsonb_get_text"
	case left && name == "-":
		return "jsonb_delete"
	case name == "||" && (left || b.Type.Kind == datum.JSONB) && documents():
		return "jsonb_concat"
	case name == "list_has_all" && (left || b.Type.Kind == datum.JSONB || documents()):
		return "jsonb_contains"
	}
	return ""
}

// withJSONB adapts a call to its JSONB arguments, and returns the name of the function to bind.
func withJSONB(c *operand.Builder, name string, xs []operand.Operand) string {
	for i, x := range xs {
		if x.Type.Kind == datum.JSONB && strings.HasPrefix(name, "json_") {
			xs[i] = c.Convert(x, datum.TypeOfKind(datum.JSON))
		}
	}
	if len(xs) == 2 {
		return cmp.Or(jsonbOverload(name, xs[0], xs[1]), name)
	}
	return name
}
