// Package plpgsql interprets the bodies of routines. It holds their variables and follows their
// control structures. A Host evaluates every expression and runs every SQL statement.
package plpgsql

import (
	"context"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/routine/cursor"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
	"kalamlog.dev/kalam/query/write/scratch"
)

// Host is the transaction and the session in which one call runs.
type Host interface {
	// Query runs a statement to its end.
	Query(ctx context.Context, q Query) (Result, error)
	// Cast converts a value as an assignment does, or else through its text.
	Cast(ctx context.Context, v call.Typed, to pgvalue.Type) (call.Typed, error)
	// Attempt calls run, and undoes its effects if it reports false.
	Attempt(ctx context.Context, run func() bool) error
	// Finish ends the transaction, and begins the next.
	Finish(ctx context.Context, commit, chain bool) error
	// Reserve changes the memory that the variables take. It fails if they grow too large.
	Reserve(bytes int) error
	// Context describes the running routines, innermost first.
	Context() string
	Notice(call.Notice)
	Style() pgvalue.Style
	ChecksAsserts() bool
	Cursors() *cursor.Set
}

// Variables gives the values of names such as total, item.price or $1.
type Variables interface {
	Lookup(scope *syntax.Scope, path []string) (v call.Typed, found bool, err error)
}

// Form has all of a Query that its translation depends on, except for the types of variables.
type Form struct {
	Text     string
	Scope    *syntax.Scope // nil in EXECUTE
	Conflict string        // see syntax.Function
	Limit    int           // the rows that a SELECT must find; 0: all
}

// Query is a statement for a Host.
type Query struct {
	Form
	Variables Variables
	All       bool // Result.All is needed
}

// Result is the outcome of a Query.
type Result struct {
	Columns []pgvalue.Column // nil if the statement returns no rows
	First   []datum.Value    // nil if there is none
	All     *scratch.Rows    // which the caller must close
	Count   int64            // of the rows that were returned or changed
	Utility bool             // the statement is neither a query nor a write
	Writes  bool             // it is an INSERT, UPDATE, DELETE or MERGE
	// Outputs has the names that a CALL has as its output arguments, with nil for other expressions.
	Outputs [][]string
}
