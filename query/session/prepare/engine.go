// Package prepare infers the parameter types and result columns of statements in Kalam's dialect,
// and manages the prepared statements of a session.
package prepare

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/write"
)

// Engine holds what the Preparers of a node share. It is safe for concurrent use.
type Engine struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Policies     *policy.Engine
	Reads        *read.Engine
	Writes       *write.Engine
	// Columns returns the result columns of a statement, or nil if it returns no rows.
	Columns func(context.Context, call.Statement, parse.Statement) ([]result.Column, error)
}

// For returns the Preparer of a call.
func (e *Engine) For(c *call.Call) Preparer { return Preparer{e, c} }
