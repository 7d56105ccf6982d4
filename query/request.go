package query

import (
	"context"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call/cache"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/describe"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
)

// Quota is how much memory and how many threads one query may take.
type Quota = duck.Quota

// Request is one or more statements, separated by semicolons, with what they share.
type Request struct {
	SQL       string
	Params    []datum.Value // of $1, $2, ..., shared by all statements
	AtLeast   log.Position  // what reads must include; zero: what is applied here
	Token     string        // the client's text for AtLeast; may be empty
	Namespace string        // of unqualified names, default "default"
	// an UPDATE or DELETE of many rows may take several steps, each all or nothing
	NotAtomic bool
	Session   *ClientSession // of the client's connection; nil: each request stands alone
	// of the statements together, if it is shorter than the engine's; 0: the engine's
	Timeout time.Duration
	Quota   Quota // of each query, within the engine's
	// UserMemory limits the open transactions of the caller on this node together; 0: no limit.
	UserMemory size.Bytes
	// runs nothing: each result has the statement's columns, no rows, and Summary.Params
	Describe bool
	// Postgres selects PostgreSQL's dialect. Reads then include all writes that any node has acknowledged.
	Postgres bool
	// Prepared, if not nil, is the statement in SQL, which must be in that dialect.
	Prepared *Prepared
	// ParamTypes has the OIDs of the first parameters in that dialect, with 0 for those to be inferred.
	ParamTypes []uint32
	// LiteralStyle, if not nil, has the settings with which the statement was prepared.
	LiteralStyle *pgvalue.Style
	// Function, if not nil, replaces SQL and Postgres. Its arguments are Params.
	Function *Function
	// Task, if not nil, runs instead of the single statement in that dialect.
	Task pgdriver.Task
	// makes a repeated request's writes take effect once; scoped by caller
	IdempotencyKey string
	// Interface names the protocol in system.running_statements; default "internal".
	Interface string
	// SessionName is the session as the client has named it. A retry must name the same one.
	SessionName string
	// is called before the result of each write that an earlier request has made; may be nil
	OnReplay func()
	// OnApplied is called if the request fails with AlreadyApplied and the earlier request is known to
	// have applied all of it. It may be nil.
	OnApplied func()
	// OnNotice takes the messages of routines. If it is nil, they become warnings.
	OnNotice func(Notice)
	// signs the caller in again after this node has caught up with its cluster; nil: the caller stays
	Renew func(identity.Caller) (identity.Caller, error)
}

// What a statement answers with.
type (
	// Column describes one column of a result.
	Column = result.Column
	// Sink takes the results of a request as they come.
	Sink = result.Sink
	// Summary closes a statement's result.
	Summary = result.Summary
)

// ClientSession is what the engine remembers from one statement of a client to the next.
type ClientSession = cache.Session

// What the tables of the schema system tell of this server.
type (
	// Setting is a key of the configuration as system.settings shows it.
	Setting = describe.Setting
	// Storage is a place where this node keeps data, as system.storages shows it.
	Storage = describe.Storage
	// Subscription is a stored live query as system.subscriptions shows it.
	Subscription = describe.Subscription
)

// Row is one current row.
type Row struct {
	Columns  []string
	Values   []datum.Value
	Version  log.Offset
	Position log.Position // that the row includes
	Warnings []string
}

// ReadsOnly reports whether none of the statements changes anything. A text that does not parse
// changes nothing.
func ReadsOnly(sql string) bool {
	pieces, err := parse.Split(sql)
	if err != nil {
		return true
	}
	return !slices.ContainsFunc(pieces, func(p parse.Piece) bool { return !classify.ReadsOnly(p) })
}

// Select runs a query as the caller in ctx and calls row for each row. The values are valid during
// the call. An error of row ends the query.
func (e *Engine) Select(ctx context.Context, sql string, row func([]datum.Value) error) error {
	return e.Run(ctx, Request{SQL: sql}, result.Rows(row))
}
