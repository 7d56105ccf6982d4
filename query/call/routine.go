package call

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/result"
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
}

// Notice is a message to the client that does not end its statement.
type Notice struct {
	Level                 string // DEBUG, LOG, INFO, NOTICE or WARNING
	State                 string // may be empty
	Message, Detail, Hint string
	Context               string
	problem.Object
}

// Notice sends a message to the client, if there is one.
func (c *Call) Notice(n Notice) {
	if c.OnNotice != nil {
		c.OnNotice(n)
	}
}
