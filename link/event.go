package link

import (
	"time"

	"github.com/apache/arrow-go/v18/arrow"
)

// Event is an event of a live query: first *Initial with the rows that match now, then *Ready, then
// *Insert, *Update, *Delete and *Progress. *Reset says that everything starts over. Changes that
// have arrived together come as one event, in the order in which they were made.
type Event interface{ event() }

// Initial has rows that match when the live query starts.
type Initial struct {
	Data arrow.RecordBatch
	Rows []Origin // one for each row
}

// Ready says that all initial rows have come. Changes follow.
type Ready struct{ Position string }

// Insert has rows that match now and did not before: they were inserted, or an update made them
// match.
type Insert struct {
	Data arrow.RecordBatch
	Rows []Origin // one for each row
}

// Update has rows that match before and after a change. Row i of Old became row i of New.
type Update struct {
	Old, New arrow.RecordBatch
	Rows     []Origin // one for each row of New
}

// Delete has rows that no longer match, as they were before: they were deleted, or an update made
// them not match.
type Delete struct {
	Data arrow.RecordBatch
	Rows []Origin // one for each row
}

// Progress says that all changes up to its position that concern the live query have come.
type Progress struct{ Position string }

// Reset says that all rows received so far are void, and that the initial rows follow again. It
// comes if the server no longer keeps the changes that the client has missed, if the connection
// was lost among the initial rows, or if the user has changed.
type Reset struct{ Reason string }

func (*Initial) event()  {}
func (*Ready) event()    {}
func (*Insert) event()   {}
func (*Update) event()   {}
func (*Delete) event()   {}
func (*Progress) event() {}
func (*Reset) event()    {}

// Origin describes the change that made a row what it is. Rows of a result, of a query with
// joins, aggregates or ORDER BY, have no partition, offset and time.
type Origin struct {
	Partition int
	Offset    uint64 // in the partition; also the version of the row, for conditional writes
	Time      time.Time

	// Transition is insert or delete if the row itself was inserted or deleted, enter or leave if
	// an update made it match or not, else empty.
	Transition string

	// With ORDER BY, Index is the index of the row in the list as it is after the event before,
	// from 0. OldIndex is where an updated row was.
	Index, OldIndex int
}
