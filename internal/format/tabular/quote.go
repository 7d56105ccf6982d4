package tabular

import (
	"bytes"
	"errors"
)

// Quote is the character that encloses cells. The zero value is the double quote, except that a
// record is refused if its quotes may as well be ordinary characters.
type Quote string

// The quotes.
const (
	DoubleQuote Quote = "double"
	SingleQuote Quote = "single"
	NoQuote     Quote = "none"
)

// ErrQuote is the cause of the errors that a CSV does not have with NoQuote.
var ErrQuote = errors.New("tabular: misplaced quote")

func (q Quote) char() byte {
	if q == SingleQuote {
		return '\''
	}
	return '"'
}

// joinsRows reports whether the quotes of a record that spans several lines may be stray ones: each
// of its lines has the cells of a whole row. Quoted line breaks are common in CSV and rare in TSV,
// so in CSV one of the quotes must also stand alone in its cell, as a ditto mark does.
func (c *CSV) joinsRows(record []byte) bool {
	if c.quote != "" || c.width < 2 {
		return false
	}
	lone := 0
	for line := range bytes.FieldsFuncSeq(record, func(r rune) bool { return r == '\n' || r == '\r' }) {
		cells := 0
		for cell := range bytes.SplitSeq(line, []byte{c.separator}) {
			if cells++; string(cell) == `"` {
				lone++
			}
		}
		if cells != c.width {
			return false
		}
	}
	return c.separator == '\t' || lone > 1
}

// quotedCell is cell for a text that begins with a quote.
func (c *CSV) quotedCell(text []byte) (v Cell, n int, ok bool, err error) {
	start, n := 1, 1
	parts, mark := len(c.text), text[0]
	for {
		quote := bytes.IndexByte(text[n:], mark)
		if quote < 0 {
			if c.atEnd() {
				return v, 0, false, c.broken("a cell begins with a %s quote, and no other closes it", c.quoteName()).Because(ErrQuote)
			}
			return v, 0, false, nil
		}
		n += quote
		if n+1 == len(text) && !c.atEnd() {
			return v, 0, false, nil
		}
		if n+1 == len(text) || text[n+1] != mark {
			break
		}
		c.text = append(c.text, text[start:n+1]...)
		n += 2
		start = n
	}
	v = Cell{Text: text[start:n], Quoted: true}
	if len(c.text) > parts {
		c.text = append(c.text, v.Text...)
		v.Text = c.text[parts:len(c.text):len(c.text)]
	}
	if n++; n < len(text) && text[n] != c.separator && text[n] != '\n' && text[n] != '\r' {
		return v, 0, false, c.broken("more follows after the closing %s quote of a cell", c.quoteName()).
			WithHint("a quote within quotes is written twice; quote=none reads quotes as ordinary characters").Because(ErrQuote)
	}
	return v, n, true, nil
}

func (c *CSV) quoteName() Quote {
	if c.quote == "" {
		return DoubleQuote
	}
	return c.quote
}
