package parse

import (
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
)

// CharPosition converts a 0-based byte offset in text into a 1-based character position.
func CharPosition(text string, offset int) int {
	return utf8.RuneCountInString(text[:min(max(offset, 0), len(text))]) + 1
}

// counted remembers how many characters of a text lie before a byte. The next count starts from
// there, which is quick because positions in a long statement are mostly close to the last one.
type counted struct{ at, characters int }

func (c *counted) before(text string, at int) int {
	if at = min(max(at, 0), len(text)); at >= c.at {
		c.characters += utf8.RuneCountInString(text[c.at:at])
	} else {
		c.characters -= utf8.RuneCountInString(text[at:c.at])
	}
	c.at = at
	return c.characters
}

// InStatement sets the number of the statement in an error that has none.
func InStatement(err error, n int) error {
	p := problem.As(err)
	if p == nil || p.Statement != 0 {
		return err
	}
	c := *p
	c.Statement = n
	return &c
}

// shift subtracts by from the position of an error.
func shift(err error, by int) error {
	p := problem.As(err)
	if p == nil || p.Position == 0 {
		return err
	}
	return p.At(max(1, p.Position-by))
}

// Part is a part of a statement's text, from byte Start to before byte End. An empty Part stands
// for a clause that is not there.
type Part struct{ Start, End int }

// Of returns the part of text that p describes.
func (p Part) Of(text string) string { return text[p.Start:p.End] }

// At returns the 1-based character position of p in text.
func (p Part) At(text string) int { return CharPosition(text, p.Start) }

// Empty reports whether p is empty.
func (p Part) Empty() bool { return p.End <= p.Start }

// Tree is a node of package sqltree, from which a text was printed.
type Tree interface{ String() string }

// Clause is a part of a write from which the engine composes a query. Its Tree is nil unless the write
// was translated from PostgreSQL's dialect.
type Clause struct {
	Part
	Tree Tree
}
