package tabular

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
)

// Spaces says whether the spaces at the start of a cell belong to its value. With the zero value
// they do, unless the header has a space after every separator.
type Spaces string

// The ways to read these spaces.
const (
	KeepSpaces Spaces = "keep"
	SkipSpaces Spaces = "skip"
)

// Spaced reports whether a space follows every separator of a record, apart from empty cells.
func Spaced(cells []Cell) bool {
	spaced := func(c Cell) bool { return c.Indent > 0 || !c.Quoted && len(c.Text) > 0 && c.Text[0] == ' ' }
	return len(cells) > 1 && slices.ContainsFunc(cells[1:], func(c Cell) bool { return !Blank(c) }) &&
		!slices.ContainsFunc(cells[1:], func(c Cell) bool { return len(c.Text) > 0 && !spaced(c) })
}

// SpacedText reports whether a row is Spaced and has a word that would keep its space.
func SpacedText(cells []Cell) bool {
	return Spaced(cells) && slices.ContainsFunc(cells[1:], func(c Cell) bool { return bytes.ContainsFunc(c.Text, unicode.IsLetter) })
}

// SpacedKeysQuery returns a query for a row that was loaded with its spaces. The same row would get
// another key if they were skipped. The names are quoted.
func SpacedKeysQuery(table string, textKeys []string) string {
	return "SELECT 1 AS found FROM " + table + " WHERE " + strings.Join(textKeys, " LIKE ' %' OR ") + " LIKE ' %' LIMIT 1"
}

// header reads the record with the names, and decides on the spaces of the rows.
func (c *CSV) header() error {
	if c.spaces != "" {
		return c.record()
	}
	c.spaces = SkipSpaces
	err := c.record()
	if Spaced(c.cells) && (c.spacedKeys == nil || !c.spacedKeys()) {
		c.warnings = append(c.warnings, SkippedSpacesNote)
	} else {
		c.spaces = ""
	}
	return err
}

// indent returns the number of spaces to skip at the start of text.
func (c *CSV) indent(text []byte) (n int) {
	for c.spaces == SkipSpaces && c.separator != ' ' && n < len(text) && text[n] == ' ' {
		n++
	}
	return n
}
