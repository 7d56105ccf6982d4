// Package event defines the events of live queries and encodes their JSON payloads. A Batch collects
// events in one buffer, and becomes a Delivery for one subscriber or for many.
package event

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// Type is the name of an event in the public interface.
type Type string

// The events of a subscription. Subscribed comes first, followed by an InitialRow for each matching
// row, Ready, and the changes. Reset means that the subscription starts over with initial rows.
// Warnings replaces the warnings that Subscribed has listed. Failed is the last event.
const (
	Subscribed Type = "subscribed"
	InitialRow Type = "row"
	Ready      Type = "ready"
	Inserted   Type = "insert"
	Updated    Type = "update"
	Deleted    Type = "delete"
	Progress   Type = "progress"
	Reset      Type = "reset"
	Warnings   Type = "warnings"
	Failed     Type = "error"
)

// The additional events of a Set, which sends neither Ready nor Progress.
const (
	Consistent Type = "consistent"
	Ended      Type = "ended" // one query has failed; its payload lacks the Problem
)

// Event is one event of a subscription.
type Event struct {
	Type    Type
	Cursor  log.Position   // resume position, if MovesCursor; see also Batch.AddReset
	Data    []byte         // JSON payload
	Problem *problem.Error // the error that Data encodes, for a Failed event

	net *netChange // set for a change that may be coalesced
}

// MovesCursor reports whether e has a Cursor. Ready, Progress and changes have one, except changes
// of a result and changes that were merged with later ones.
func (e *Event) MovesCursor() bool {
	switch e.Type {
	case Ready, Progress:
		return true
	case Inserted, Updated, Deleted:
		return !e.Cursor.IsZero()
	default:
		return false
	}
}

// IsRow reports whether e has a row.
func (e *Event) IsRow() bool {
	switch e.Type {
	case InitialRow, Inserted, Updated, Deleted:
		return true
	default:
		return false
	}
}

// Metadata records where and when a row was last changed.
type Metadata struct {
	Partition log.PartitionID
	Offset    log.Offset
	Timestamp int64 // microseconds UTC
}

// Reasons for a Reset after the query of a subscription has changed.
const (
	OtherRows    = "you may see other rows than before"
	OtherTable   = "the table was replaced"
	OtherColumns = "the columns of the table have changed"
)

// ErrClosed reports that no events follow, because the subscription was closed.
var ErrClosed = errors.New("subscribe: subscription is closed")

// ShuttingDown returns the error that ends subscriptions when the server stops.
func ShuttingDown() *problem.Error {
	return problem.New(problem.ShuttingDown, "the server is shutting down").WithHint("reconnect with the last id")
}

// TableDropped returns the error that ends the subscriptions to a dropped table.
func TableDropped(name string) *problem.Error {
	return problem.New(problem.UnknownTable, "table %s was dropped", name)
}

// IsEndOf reports whether err only indicates that ctx is done.
func IsEndOf(ctx context.Context, err error) bool {
	return ctx.Err() != nil && (errors.Is(err, context.Cause(ctx)) || errors.Is(err, ctx.Err()))
}
