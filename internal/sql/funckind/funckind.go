// Package funckind classifies SQL functions by what their results depend on.
package funckind

import "kalamlog.dev/kalam/internal/problem"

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

// SelectOnlyError returns the error for something that only a SELECT supports.
func SelectOnlyError(what string) *problem.Error {
	return problem.New(problem.Unsupported, "%s is not supported", what).Because(&SelectOnly{What: what, Kind: Plain})
}
