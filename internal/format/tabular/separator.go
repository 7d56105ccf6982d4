package tabular

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"strings"
)

// separators are those that files have, the most frequent first.
const separators = ",;\t|"

// findSeparator decides on the separator by the first line alone, so the result does not depend on
// how the text arrives. A first line such as "sep=;" names it, as in spreadsheets, and is skipped.
// A separator that the caller has given takes precedence.
func (c *CSV) findSeparator() error {
	if c.begun {
		return nil
	}
	if err := c.skipBlank(); err != nil {
		return err
	}
	line, err := c.firstLine()
	if err != nil {
		return err
	}
	separator, named := NamedSeparator(line)
	if named {
		c.pos += len(line)
	} else {
		separator = Separator(line)
	}
	c.separator, c.begun = cmp.Or(c.separator, separator), true
	return nil
}

// NamedSeparator returns the separator that a line such as "sep=;" names.
func NamedSeparator(line []byte) (separator byte, ok bool) {
	line = bytes.Trim(line, `"`)
	if len(line) < 5 || !bytes.EqualFold(line[:4], []byte("sep=")) || len(bytes.Trim(line[5:], string(line[4:5]))) > 0 {
		return 0, false
	}
	return line[4], true
}

// firstLine returns the line at pos without taking it.
func (c *CSV) firstLine() ([]byte, error) {
	for {
		text := c.buf[c.pos:]
		if end := lineEnd(text); end < len(text) || c.atEnd() {
			return text[:end], nil
		}
		if len(text) > c.maxRow {
			return nil, c.tooLarge()
		}
		if err := c.more(); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
}

// lineEnd is the place of the first line end that is not in a quoted cell, or the end of text.
func lineEnd(text []byte) int {
	quoted := false
	for i, b := range text {
		switch {
		case b == '"':
			quoted = !quoted && (i == 0 || strings.IndexByte(separators+`"`, text[i-1]) >= 0)
		case !quoted && (b == '\n' || b == '\r'):
			return i
		}
	}
	return len(text)
}

// Separator returns the one that parts the most cells of a line, a comma if there is none.
func Separator(line []byte) byte {
	var found [256]int
	quoted := false
	for _, b := range line {
		if b == '"' {
			quoted = !quoted
		} else if !quoted {
			found[b]++
		}
	}
	best := separators[0]
	for i := range len(separators) {
		if s := separators[i]; found[s] > found[best] {
			best = s
		}
	}
	return best
}
