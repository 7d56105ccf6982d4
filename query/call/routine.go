package call

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/result"
)

// Routines runs functions and nested statements in the interactive transaction of a call. Without
// one, all methods but Check return write.ErrNeedsTransaction. A transaction can use it from one
// goroutine at a time.
type Routines interface {
	// Run runs a statement in PostgreSQL's dialect, whose parameters are args.
	Run(ctx context.Context, c *Call, sql string, args []Typed, out result.Sink) error
	// Invoke calls f with all its input arguments, and does not check the privilege to do so. columns
	// has the type of the result, or its fields. row is called once, unless f returns a set.
	Invoke(ctx context.Context, c *Call, f *catalog.Object, args []Typed, columns []pgvalue.Column, row func([]datum.Value) error) error
	// Fire calls a trigger function. The row is nil if that returns NULL.
	Fire(ctx context.Context, c *Call, f *catalog.Object, t *Trigger) (row []datum.Value, err error)
	// Holds evaluates the WHEN condition of a trigger.
	Holds(ctx context.Context, c *Call, condition string, t *Trigger) (bool, error)
	// Check finds the errors in the body of a new routine.
	Check(ctx context.Context, c *Call, f *catalog.Object) error
}

// Frame is a running routine.
type Frame interface {
	// Reserve charges the memory that it shares with its callers. A negative number releases bytes.
	Reserve(bytes int) error
}

// Block is implemented by *session.Block.
type Block interface {
	// IsImplicit reports whether the transaction consists of one statement.
	IsImplicit() bool
}

// ErrNotPure ends a Call.Trial that needs a table, a savepoint, a cursor or the client. The routine has
// had no effect, so the caller can run it again.
var ErrNotPure = errors.New("call: the routine does more than compute values")

// Typed is a value with its type in PostgreSQL's dialect.
type Typed struct {
	Type  pgvalue.Type
	Value datum.Value
}

// Trigger is the event for which a trigger function is called.
type Trigger struct {
	Name, When, Level, Op string // as in TG_NAME, TG_WHEN, TG_LEVEL and TG_OP
	Schema, Table         string
	RelID                 uint32
	Args                  []string
	Row                   pgvalue.Type  // its Fields describe New and Old
	New, Old              []datum.Value // nil if the event has no such row
	// Owner is the value of NEW._user and OLD._user, which are not among the fields of Row. It is the
	// zero value unless the table is a user table.
	Owner Typed
}

// Notice is a message to the client that does not end its statement.
type Notice struct {
	Level                 string // DEBUG, LOG, INFO, NOTICE or WARNING
	State                 string // may be empty
	Message, Detail, Hint string
	Context               string
	problem.Object
}

// Notice sends a message to the client if client_min_messages admits it. Without OnNotice, the first
// messages of a statement become its warnings.
func (c *Call) Notice(n Notice) {
	const most, longest = 100, 4000
	switch l := c.Local; {
	case l == nil || !l.Settings.Sends(strings.ToLower(n.Level)):
	case c.OnNotice != nil:
		c.OnNotice(n)
	case len(l.Notices) < most:
		l.Notices = append(l.Notices, fmt.Sprintf("%.*s", longest, n.Message))
	case len(l.Notices) == most:
		l.Notices = append(l.Notices, "further messages were omitted")
	}
}

// Nested returns the call for the statements of a routine, without what belongs to c's own statement.
func (c *Call) Nested() *Call {
	n := &Call{
		Caller: c.Caller, Actor: c.Actor, Renewed: c.Renewed, Postgres: true,
		Now: c.Now, Received: cmp.Or(c.Received, c.Now), Namespace: c.Namespace, Session: c.Session, Local: c.Local, Drawn: c.Drawn, IDs: c.IDs, Types: c.Types,
		CatchUp: c.CatchUp, Definitions: c.Definitions, Isolation: c.Isolation, Block: c.Block, Routines: c.Routines, OnNotice: c.OnNotice,
		Quota: c.Quota, UserMemory: c.UserMemory, Timeout: c.Timeout, Restarts: c.Restarts,
		Execution: Execution{InStoredRoutine: c.InStoredRoutine, Usage: c.Usage, Progress: c.Progress},
	}
	n.Caller.Maintains, n.Caller.Behalf.NamesUser = false, false
	if n.Local == nil {
		n.Local = new(Local)
		n.Drawn = &n.Local.Drawn
	}
	return n
}
