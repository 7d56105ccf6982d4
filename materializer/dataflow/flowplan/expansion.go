package flowplan

import (
	"cmp"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Limits of the rows into which one row is expanded, so that it cannot occupy a view indefinitely.
const (
	MaxElements         = 10_000_000
	MaxElementsVersion1 = 10_000
)

// Element is the only column that Node.Next reads.
const Element = "element"

// IsBeyond reports whether a series ends before the value at.
func (n *Node) IsBeyond(at, last datum.Value) bool {
	return cmp.Compare(at.Int(), last.Int()) == cmp.Compare(cmp.Or(n.Step, int64(n.Months)), 0)
}

// CheckExpansion returns an error if an Expand has too many rows for the values of its first and last key.
func (n *Node) CheckExpansion(version int, first, last datum.Value) error {
	limit, exceeded := MaxElements, false
	if version == FirstVersion {
		limit = MaxElementsVersion1
	}
	switch {
	case first.IsNull() || last.IsNull():
	case first.Kind() == datum.List:
		exceeded = len(first.List()) > limit
	case n.IsBeyond(first, last):
	case version > FirstVersion && (isEndless(first) || isEndless(last)):
		exceeded = true
	case n.Months == 0: // the range of timestamps has fewer months than the limit
		distance := uint64(max(first.Int(), last.Int()) - min(first.Int(), last.Int()))
		exceeded = distance/uint64(max(n.Step, -n.Step)) >= uint64(limit)
	}
	if exceeded {
		return problem.New(problem.OutOfRange, "the row expands to more than %d rows", limit)
	}
	return nil
}

func isEndless(v datum.Value) bool {
	return !v.Kind().IsInteger() && !calendar.FiniteTimestamp(v.Int())
}
