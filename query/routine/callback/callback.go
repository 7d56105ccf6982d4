// Package callback is the interface through which a query calls what neither executor can compute:
// routines, functions that use the session, and the rows of statement-local relations.
//
// In Kalam's dialect, a call is CAST(pg_call('kind subject', arguments...) AS type). Clients can write
// that too, so a Handler trusts neither the target nor the arguments.
package callback

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// Function is the name of the SQL function.
const Function = "pg_call"

// Kind is the first word of a target. Views store these words.
type Kind string

// The kinds of targets, with their subjects and arguments.
const (
	Stable   Kind = "stable"   // a Routine without effects
	Volatile Kind = "volatile" // any other Routine
	Builtin  Kind = "builtin"  // the name of a function that changes the session or waits
	Session  Kind = "session"  // the name of a function that only reads the session
	Count    Kind = "count"    // the name of a relation, whose rows are counted
	Field    Kind = "field"    // the name of a relation; the numbers of a row and a column, from 1; see AsText
	Query    Kind = "query"    // the name of a step that returns one value; the row of Outer
	Rows     Kind = "rows"     // the name of a step that adds rows to Returned; its last parameters
)

// The names of the relations that always exist. Those of steps are # and a number.
const (
	Returned = "#"      // the rows of the routines that a query calls, each followed by its ordinal
	Outer    = "#outer" // the arguments of the innermost Query
)

// AsText is a third argument of Field, which then returns a number as text, with all its digits. Any other such
// argument is a scale that the numbers of an array must fit.
const AsText = -1

// Of returns a target.
func (k Kind) Of(subject string) string { return string(k) + " " + subject }

// Split is the inverse of Kind.Of.
func Split(target string) (k Kind, subject string) {
	word, subject, _ := strings.Cut(target, " ")
	return Kind(word), subject
}

// HasEffects reports whether it matters how often a target is called.
func HasEffects(target string) bool {
	k, _ := Split(target)
	return k == Volatile || k == Builtin
}

// Handler computes the calls of one query. It is not safe for concurrent use.
type Handler interface {
	// Begin precedes each execution of the query. A later one gets the recorded results of the
	// earlier calls, so that a fallback or a retry repeats no effect.
	Begin(inDuckDB bool)
	// Call computes one call. It does not retain args.
	Call(target string, args []datum.Value) (datum.Value, error)
}

// ErrNoHandler is the error of a query with callbacks that was run without a Handler. It precedes
// any result, so the statement can run again with one.
var ErrNoHandler = problem.New(problem.Unsupported, "only a function that can be inlined is supported here")

// Match returns the parts of n if that is a callback.
func Match(n expr.Node) (target string, args []expr.Node, ok bool) {
	cast, _ := n.(expr.Cast)
	c, _ := cast.X.(expr.Call)
	if c.Name != Function || len(c.Args) == 0 {
		return "", nil, false
	}
	first, _ := c.Args[0].(expr.Literal)
	if first.Value.Kind() != datum.Text {
		return "", nil, false
	}
	return first.Value.Str(), c.Args[1:], true
}
