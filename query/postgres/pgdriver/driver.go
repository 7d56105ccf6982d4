package pgdriver

import (
	"context"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/sequence"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/cache"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define"
	"kalamlog.dev/kalam/query/describe"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/activity"
	"kalamlog.dev/kalam/query/write"
)

// Engine runs the result of a translation.
type Engine interface {
	// Execute makes one attempt to run s.
	Execute(ctx context.Context, c *call.Call, s *write.Prepared, terms write.Terms, out result.Sink) error
}

// Driver runs statements in PostgreSQL's dialect. It is safe for concurrent use.
type Driver struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Clock        clock.Clock
	Sessions     *session.Manager
	Policies     *policy.Engine
	Writes       *write.Engine
	Definitions  *define.Engine
	Engine       Engine
	Lookups      *cache.Counts // in the cache of translations
	// Do runs the body of a DO statement.
	Do func(ctx context.Context, c *call.Call, body string) error
	// NoteRefusal audits a definition if it has failed for lack of a privilege.
	NoteRefusal func(call.Statement, parse.Statement, error)

	// These are the sources of PostgreSQL's catalog.
	Reads             *read.Engine
	Descriptions      *describe.Engine
	Sequences         *sequence.Service
	Activity          *activity.Tracker
	DefaultPartitions int
	Started           int64 // when the node started, in microseconds

	inventories pgcatalog.Cache

	translations translationCache
}

// Run runs or describes one statement, or runs the Task of ctx in its place. s is the same statement, or nil.
func (d *Driver) Run(ctx context.Context, c *call.Call, piece parse.Piece, s *Prepared, terms write.Terms, out result.Sink) error {
	return (&processor{driver: d, Call: c, terms: terms}).run(ctx, piece, s, out)
}

// CheckSyntax finds the syntax errors of a batch.
func CheckSyntax(pieces []parse.Piece) error {
	for i, p := range pieces {
		if _, err := pgsql.Parse(p.Text()); err != nil {
			return parse.InStatement(err, i+1)
		}
	}
	return nil
}
