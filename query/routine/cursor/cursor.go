// Package cursor holds the cursors that routines have opened in a transaction.
package cursor

import (
	"maps"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/write/scratch"
)

const maxOpen = 256

// Cursor is a position in the complete result of a query.
type Cursor struct {
	Columns  []pgvalue.Column
	Rows     *scratch.Rows
	Position int64 // the current row, from 1; 0 and Rows.Len()+1 are the ends
	NoScroll bool
	Pinned   bool // a loop reads it, so it outlives COMMIT and cannot be closed

	serial int
}

// The directions of Move.
const (
	Forward = iota
	Backward
	Absolute
	Relative
)

// Move changes the position, and returns the number of rows that FETCH would return.
func (c *Cursor) Move(direction int, count int64) (rows int64, _ error) {
	from, end := c.Position, int64(c.Rows.Len())+1
	count = min(max(count, -end), end)
	to := from + count
	switch {
	case direction == Backward:
		to = from - count
	case direction == Absolute && count < 0:
		to = end + count
	case direction == Absolute:
		to = count
	}
	if c.NoScroll && (to < from || direction == Absolute && count < 0) {
		return 0, problem.New(problem.WrongState, "cursor can only scan forward").WithHint("Declare it with SCROLL option to enable backward scan.")
	}
	c.Position = min(max(to, 0), end)
	low, high := to, to
	if direction <= Backward {
		low, high = min(from+1, to), max(from-1, to)
	}
	return max(0, min(high, end-1)-max(low, 1)+1), nil
}

// Row returns the current row, or nil at an end.
func (c *Cursor) Row() ([]datum.Value, error) {
	if c.Position < 1 || c.Position > int64(c.Rows.Len()) {
		return nil, nil
	}
	return c.Rows.At(int(c.Position - 1))
}

// Set has the open cursors of a session. The zero value is empty.
type Set struct {
	byName map[string]*Cursor
	serial int

	Unnamed int // the number of names from NewName
}

// NewName returns the name for a cursor that has none.
func (s *Set) NewName() string {
	s.Unnamed++
	return "<unnamed portal " + strconv.Itoa(s.Unnamed) + ">"
}

// Add takes over a cursor. It closes the cursor if it fails.
func (s *Set) Add(name string, c *Cursor) error {
	switch {
	case s.byName[name] != nil:
		c.Rows.Close()
		return problem.New(problem.DuplicateObject, "cursor %q already in use", name).WithState("42P03")
	case len(s.byName) == maxOpen:
		c.Rows.Close()
		return problem.New(problem.TooExpensive, "routines can have at most %d open cursors", maxOpen)
	case s.byName == nil:
		s.byName = map[string]*Cursor{}
	}
	s.serial++
	s.byName[name], c.serial = c, s.serial
	return nil
}

// Find returns an open cursor, or nil.
func (s *Set) Find(name string) *Cursor { return s.byName[name] }

// Names returns the names of the open cursors in no particular order.
func (s *Set) Names() []string { return slices.Collect(maps.Keys(s.byName)) }

// Close closes an open cursor.
func (s *Set) Close(name string) {
	s.byName[name].Rows.Close()
	delete(s.byName, name)
}

// Mark returns the argument of CloseFrom for the cursors that are opened from now on.
func (s *Set) Mark() int { return s.serial }

// CloseFrom closes the cursors that followed a mark, unless they are pinned. 0 precedes all.
func (s *Set) CloseFrom(mark int) {
	for name, c := range s.byName {
		if c.serial > mark && !c.Pinned {
			s.Close(name)
		}
	}
}
