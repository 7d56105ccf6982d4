package plan

import (
	"math"
	"slices"
)

// WindowFunction tells what a Window computes.
type WindowFunction int

// The window functions.
const (
	Framed WindowFunction = iota // an aggregate of the rows in the frame
	RowNumber
	Rank
	DenseRank
	Lag // the arguments are a value, and optionally a distance and a default
	Lead
	FirstValue
	LastValue
	Composite // only in a stored query, which computes it from the others; Call.Name tells which
)

// Unbounded is a distance beyond the ends of any partition.
const Unbounded = math.MaxInt32

// Frame has the distances of the first and the last row from the current one. With Peers, a
// distance of 0 extends to all rows that sort equal to it.
type Frame struct {
	First, Last int
	Peers       bool
}

// Window adds the result of a window function.
type Window struct {
	Function  WindowFunction
	Call      *Aggregate // only Framed uses more than Name, Args and Result
	Partition []Column
	Order     []Order
	Frame     Frame
	// Start replaces Frame.First for RANGE with a distance, in a stored query. It has the value of Order
	// at which the frame starts.
	Start []Column
	// End likewise replaces Frame.Last. Without Start, the frame is then unbounded.
	End []Column
	// SkipsNulls is IGNORE NULLS of FirstValue or LastValue, in a stored query.
	SkipsNulls bool
}

func (w *Window) uses() usage {
	u := (&Group{Aggregates: []*Aggregate{w.Call}}).uses()
	u.columns, u.hides = slices.Concat(u.columns, w.Partition, ColumnsOf(w.Order), w.Start, w.End), false
	return u
}
