package pgcatalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// evaluator computes a function. It returns nil for NULL, []string for an array, [][]any for the rows
// of a set, or a scalar.
type evaluator func(s *snapshot, a arguments) (any, error)

// function is an overload. All of them are evaluated through hosted.Function.
type function struct {
	declaration string
	parameters  []string
	result      pgvalue.Type
	set         []Column
	eval        evaluator
}

// library has the overloads by name.
type library map[string][]*function

// argument is a value in text form, with the name of its parameter's type. An array is in JSON.
type argument struct{ text, typ string }

type arguments []argument

// text returns "" for an omitted argument.
func (a arguments) text(i int) string {
	if i < len(a) {
		return a[i].text
	}
	return ""
}

func (a arguments) oid(i int) uint32    { return uint32(number(a.text(i))) }
func (a arguments) isTrue(i int) bool   { return a.text(i) == "true" }
func (a arguments) isNumber(i int) bool { return a[i].typ != "text" && a[i].typ != "name" }

func (a arguments) list(i int) (all []string) {
	_ = json.Unmarshal([]byte(a.text(i)), &all) // emit has encoded it
	return all
}

// add declares a function. The result of one that returns a set is a list of columns.
func (l library) add(declaration string, eval evaluator) {
	name, rest, _ := strings.Cut(declaration, "(")
	parameters, result, _ := strings.Cut(rest, ") ")
	f := &function{declaration: declaration, parameters: strings.Fields(strings.ReplaceAll(parameters, ",", "")), result: pgvalue.Named(result), eval: eval}
	if columns := strings.Fields(result); strings.Contains(result, ":") {
		f.declaration, f.set = name+"("+parameters+") record", declare("", append([]string{"0"}, columns...)).columns[:len(columns)]
	}
	l[name] = append(l[name], f)
}

// addTotal declares a function that cannot fail.
func (l library) addTotal(declaration string, eval func(*snapshot, arguments) any) {
	l.add(declaration, func(s *snapshot, a arguments) (any, error) { return eval(s, a), nil })
}

var functions = sync.OnceValue(func() library {
	l := library{}
	l.addRegistered()
	l.addInquiries()
	l.addRoutineFunctions()
	l.addDefinitions()
	l.addLookups()
	l.addSizes()
	return l
})

// Functions returns the overloads of a function that reads the catalog.
func (v *View) Functions(name string) []pgfunc.Signature {
	return append(each(functions()[name], func(f *function) pgfunc.Signature {
		return pgfunc.Signature{Declaration: f.declaration, Emit: f.emit, Kind: when(f.set != nil, pgfunc.SetReturning)}
	}), slices.Concat(templates()[name], v.extensionFunctions(name), pgfunc.DefaultSearch(name, v.Search))...)
}

func hostCall(declaration string, args ...*sqltree.Node) *sqltree.Node {
	return sqltree.Call.With(hosted.Function, sqltree.String.With(declaration), sqltree.Array.With("", args...))
}

func (f *function) emit(_ *pgfunc.Env, c pgfunc.Call) (r pgfunc.Result, _ error) {
	call := hostCall(f.declaration, each(c.Args, func(x pgfunc.Expr) *sqltree.Node {
		return sqltree.Fill(either(x.Type.IsArray(), "CAST(to_json($1) AS TEXT)", "CAST($1 AS TEXT)"), x.Node)
	})...)
	extract := func(path string) *sqltree.Node {
		return sqltree.Call.With("json_extract_string", call, sqltree.String.With(path))
	}
	for i, column := range f.set {
		list := sqltree.Cast.With(column.Type.Held.String()+"[]", extract(fmt.Sprintf("$[*][%d]", i)))
		r.Kind, r.Set = pgfunc.SetReturning, append(r.Set, pgfunc.SetColumn{Column: pgvalue.Column{Name: column.Name, Type: column.Type}, List: list})
	}
	r.Node = call
	if f.result.IsArray() {
		r.Node = extract("$[*]")
	} else if f.set == nil && f.result.Held.Kind != datum.Text {
		r.Node = sqltree.Cast.With(f.result.Held.String(), call)
	}
	return r, nil
}

// Call implements hosted.Source.
func (s *snapshot) Call(declaration string, values []datum.Value) (datum.Value, error) {
	name, _, _ := strings.Cut(declaration, "(")
	i := slices.IndexFunc(functions()[name], func(f *function) bool { return f.declaration == declaration && len(values) <= len(f.parameters) })
	if i < 0 {
		return datum.Value{}, problem.New(problem.UnknownFunction, "function %s does not exist", declaration)
	}
	f, a := functions()[name][i], make(arguments, len(values))
	for i, v := range values {
		if !v.IsNull() {
			a[i] = argument{strings.Clone(v.Str()), f.parameters[i]}
		} else if name != "format_type" || i == 0 {
			return datum.Value{}, nil
		}
	}
	result, err := f.eval(s, a)
	if result == nil || err != nil {
		return datum.Value{}, asFunctionError(err)
	}
	if f.set == nil && !f.result.IsArray() {
		return datum.TextOf(fmt.Sprint(result)), nil
	}
	encoded, err := json.Marshal(result)
	return datum.TextOf(either(string(encoded) == "null", "[]", string(encoded))), err
}

// objectStates has the SQLSTATEs of the codes that DuckDB's errors cannot carry.
var objectStates = map[problem.Code]string{
	problem.UnknownTable: "42P01", problem.UnknownColumn: "42703", problem.UnknownNamespace: "3F000", problem.UnknownFunction: "42883",
	problem.Forbidden: "42501", problem.SyntaxError: "42601",
}

func asFunctionError(err error) error {
	if p := problem.As(err); p != nil && objectStates[p.Code] != "" {
		return problem.New(problem.InvalidValue, "%s", p.Message).WithState(cmp.Or(p.State, objectStates[p.Code]))
	}
	return err
}
