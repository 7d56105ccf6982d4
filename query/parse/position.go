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
