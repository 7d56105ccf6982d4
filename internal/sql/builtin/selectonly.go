package builtin

import (
	_ "embed"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/suggest"
)

// functionsOfSelect lists DuckDB's functions. A line has the name of a function, and its kind
// unless that is plain. A SELECT may call all functions but the refused ones. A test of package
// query compares the list with DuckDB's catalog.
//
//go:embed functions.txt
var functionsOfSelect string

// FunctionKindOf returns the kind of the function or operator called function, or "" if there is
// none.
func FunctionKindOf(function string) funckind.FunctionKind {
	function = strings.ToLower(function)
	if f := functionOf(function); f != nil && f.volatile != nil {
		return f.volatile.kind
	}
	if extensions.byName[function] != nil {
		return funckind.Plain
	}
	return selectFunctions()[function]
}

// selectFunctions maps the functions of functionsOfSelect to their kinds.
var selectFunctions = sync.OnceValue(func() map[string]funckind.FunctionKind {
	kinds := jsonbKinds()
	for line := range strings.Lines(functionsOfSelect) {
		name, kind, _ := strings.Cut(strings.TrimSpace(line), " ")
		if kind == "" {
			kind = string(funckind.Plain)
		}
		kinds[name] = funckind.FunctionKind(kind)
	}
	return kinds
})

// unknownFunction returns the error for a function that this package does not have.
func unknownFunction(name string) *problem.Error {
	p := problem.New(problem.UnknownFunction, "function %s is not supported here", problem.Shorten(name))
	if kind := FunctionKindOf(name); kind != "" && kind != funckind.Refused {
		return p.Because(&funckind.SelectOnly{What: "function " + name, Name: name, Kind: kind})
	}
	p = problem.New(problem.UnknownFunction, "function %q does not exist", problem.Shorten(name)).About(problem.Shorten(name))
	if instead := InsteadOf(name); instead != "" {
		return p.WithHint("%s", instead)
	}
	if near := suggest.Closest(name, functionNames()); near != "" {
		return p.WithHint("did you mean %s?", near)
	}
	return p
}

// CheckSelectFunction returns an error if a SELECT may not call a function, or if there is none of
// this name. It does not check the arguments.
func CheckSelectFunction(function string) *problem.Error {
	switch FunctionKindOf(function) {
	case funckind.Refused:
		return problem.New(problem.Forbidden, "function %s is not allowed", function)
	case "":
		p := problem.New(problem.UnknownFunction, "function %q does not exist", problem.Shorten(function)).About(problem.Shorten(function))
		if instead := InsteadOf(function); instead != "" {
			return p.WithHint("%s", instead)
		}
		if near := suggest.Closest(function, allowedFunctions()); near != "" {
			return p.WithHint("did you mean %q?", near)
		}
		return p
	default:
		return nil
	}
}

// allowedFunctions returns the functions that a SELECT may call.
func allowedFunctions() []string {
	var names []string
	for name, kind := range selectFunctions() {
		if kind != funckind.Refused {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
