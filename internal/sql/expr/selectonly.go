package expr

import (
	_ "embed"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/suggest"
)

// functionsOfSelect lists DuckDB's functions. A line has the name of a function, and its kind
// unless that is plain. A SELECT may call all functions but the refused ones. A test of package
// query compares the list with DuckDB's catalog.
//
//go:embed functions.txt
var functionsOfSelect string

// SelectOnly is the cause of an error: the expression uses something that only a SELECT supports.
// Place.Explain turns it into a message.
type SelectOnly struct {
	What string // such as "function strftime" or "operator ^"
	Name string // the word to look for in the statement's text; may be empty
	Kind FunctionKind
}

// FunctionKind says what the result of a function depends on.
type FunctionKind string

// The kinds of functions. The kind "" stands for a function that does not exist.
const (
	Plain     FunctionKind = "plain"     // the arguments alone
	Clock     FunctionKind = "clock"     // the current time
	Random    FunctionKind = "random"    // random numbers
	Caller    FunctionKind = "caller"    // the user who calls it
	Aggregate FunctionKind = "aggregate" // a group of rows
	Window    FunctionKind = "window"    // the rows around it

	// Refused functions read files, settings, the machine or what other sessions do. Nobody may
	// call them.
	Refused FunctionKind = "refused"
)

func (l *SelectOnly) Error() string { return l.What + " is for SELECT alone" }

// FunctionKindOf returns the kind of the function or operator called function, or "" if there is
// none.
func FunctionKindOf(function string) FunctionKind {
	function = strings.ToLower(function)
	if f := functionOf(function); f != nil && f.volatile != nil {
		return f.volatile.kind
	}
	if extensions.byName[function] != nil {
		return Plain
	}
	return selectFunctions()[function]
}

// selectFunctions maps the functions of functionsOfSelect to their kinds.
var selectFunctions = sync.OnceValue(func() map[string]FunctionKind {
	kinds := jsonbKinds()
	for line := range strings.Lines(functionsOfSelect) {
		name, kind, _ := strings.Cut(strings.TrimSpace(line), " ")
		if kind == "" {
			kind = string(Plain)
		}
		kinds[name] = FunctionKind(kind)
	}
	return kinds
})

// selectOnlyError returns the error for something that only a SELECT supports.
func selectOnlyError(what string) *problem.Error {
	return problem.New(problem.Unsupported, "%s is not supported", what).Because(&SelectOnly{What: what, Kind: Plain})
}

// unknownFunction returns the error for a function that this package does not have.
func unknownFunction(name string) *problem.Error {
	p := problem.New(problem.UnknownFunction, "function %s is not supported here", shorten(name))
	if kind := FunctionKindOf(name); kind != "" && kind != Refused {
		return p.Because(&SelectOnly{What: "function " + name, Name: name, Kind: kind})
	}
	p = problem.New(problem.UnknownFunction, "function %q does not exist", shorten(name)).About(shorten(name))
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
	case Refused:
		return problem.New(problem.Forbidden, "function %s is not allowed", function)
	case "":
		p := problem.New(problem.UnknownFunction, "function %q does not exist", shorten(function)).About(shorten(function))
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
		if kind != Refused {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
