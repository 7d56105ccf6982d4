package subscribe

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// EventType is the name of an event in the public interface.
type EventType string

// The events of a subscription. Subscribed comes first, followed by an InitialRow for each matching
// row, Ready, and the changes. Reset means that the subscription starts over with initial rows.
// Failed is the last event.
const (
	Subscribed EventType = "subscribed"
	InitialRow EventType = "row"
	Ready      EventType = "ready"
	Inserted   EventType = "insert"
	Updated    EventType = "update"
	Deleted    EventType = "delete"
	Progress   EventType = "progress"
	Reset      EventType = "reset"
	Failed     EventType = "error"
)

// The additional events of a Set, which sends neither Ready nor Progress.
const (
	Consistent EventType = "consistent"
	Ended      EventType = "ended" // one query has failed; its payload lacks the Problem
)

func eventTypes() []EventType {
	return []EventType{Subscribed, InitialRow, Ready, Inserted, Updated, Deleted, Progress, Reset, Failed}
}

// Event is one event of a subscription.
type Event struct {
	Type    EventType
	Cursor  log.Position   // resume position, if MovesCursor; see also addReset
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

// isRow reports whether e has a row.
func (e *Event) isRow() bool {
	switch e.Type {
	case InitialRow, Inserted, Updated, Deleted:
		return true
	default:
		return false
	}
}

// The transitions of Inserted and Deleted. They distinguish a row that was inserted or deleted from
// one that only entered or left the set of matching rows.
const (
	transitionInsert = "insert"
	transitionEnter  = "enter"
	transitionDelete = "delete"
	transitionLeave  = "leave"
)

// metadata records where and when a row was last changed.
type metadata struct {
	partition log.PartitionID
	offset    log.Offset
	timestamp int64 // microseconds UTC
}
