package tabular

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/bits"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// CSV reads comma-separated values, or with another separator. The cells become JSON strings, an
// empty one null unless it is in quotes. Lines end with LF, CR LF or CR. Blank lines are
// skipped, and so are those with nothing but spaces and separators if there are several columns.
type CSV struct {
	// Take reads the cells of a record itself and returns true, or leaves them to whoever gets the row
	// as JSON. Next returns the text of a record that was taken. May be nil.
	Take func(record []byte, names [][]byte, cells []Cell) bool

	source
	separator byte
	quote     Quote
	spaces    Spaces
	null      []string
	begun     bool // the separator is known, and a line that names it has been skipped
	width     int  // cells of the previous record
	afterCR   bool // the last line ended with CR, so an LF that follows is part of that line end
	maxRow    int
	names     [][]byte // of the columns, as JSON strings; nil before the first line
	rows      int64
	begins    int64 // line in which the current record begins, from 1
	next      int64 // line that follows it
	taken     int   // place of the current record in buf, if all of it was read; else -1
	cells     []Cell
	text      []byte // of cells whose quotes had to be undone
	row       []byte

	kindOf   func(name string) datum.Kind // nil once watched is set
	decimal  Decimal
	watched  []watchedColumn
	warnings []string

	checkNames func(names []string) error
	spacedKeys func() bool
}

// CSVOptions say how a file is written. The zero value has it found out, and takes the first line
// for the names of the columns.
type CSVOptions struct {
	Separator byte // 0: the most frequent one in the first line
	Quote     Quote
	Spaces    Spaces   // Cells keeps them unless this is SkipSpaces
	Names     []string // of the columns, if the file does not begin with them
	Null      []string // what stands for NULL beside the empty cell

	// KindOf returns the type that the cells of a column will be read as. If it is set, Next refuses
	// or warns of numbers such as 25.000 where the point may separate thousands.
	KindOf  func(name string) datum.Kind
	Decimal Decimal // settles such numbers

	// CheckNames examines a header that no row follows, because it may be the only row. Next returns
	// its error. May be nil.
	CheckNames func(names []string) error
	// SpacedKeys reports whether SpacedKeysQuery finds a row. Spaces are then kept by default.
	SpacedKeys func() bool
}

// Cell is one value of a record.
type Cell struct {
	Text   []byte
	Quoted bool
	Indent int32 // the number of skipped spaces before it
}

// NewCSV reads rows of at most maxRow bytes from r, using buf's memory first.
func NewCSV(r io.Reader, buf []byte, maxRow int, o CSVOptions) *CSV {
	c := &CSV{source: source{r: r, buf: buf[:0]}, separator: o.Separator, quote: o.Quote, width: len(o.Names), null: o.Null, maxRow: maxRow, next: 1}
	c.kindOf, c.checkNames, c.spaces, c.decimal = o.KindOf, o.CheckNames, o.Spaces, o.Decimal
	c.spacedKeys = o.SpacedKeys
	for _, name := range o.Names {
		c.names = append(c.names, jsontext.AppendString(nil, []byte(name)))
	}
	return c
}

// Rows implements Reader.
func (c *CSV) Rows() int64 { return c.rows }

// Line returns the number of the line in which the current record begins, from 1.
func (c *CSV) Line() int64 { return c.begins }

// Cells returns the cells of the next line that is not empty, however many there are. They are
// valid until the next call. It is for callers that find the header themselves and do not use Next.
func (c *CSV) Cells() ([]Cell, error) {
	if err := c.findSeparator(); err != nil {
		return nil, err
	}
	err := c.record()
	return c.cells, err
}

// Blank reports whether cells hold nothing but spaces. A quoted cell is never blank.
func Blank(cells ...Cell) bool {
	for _, v := range cells {
		if v.Quoted || len(bytes.TrimSpace(v.Text)) > 0 {
			return false
		}
	}
	return true
}

// Record returns the text of the row that Next has returned, without its line end and valid as long.
func (c *CSV) Record() []byte { return c.buf[c.taken:c.pos] }

// Columns returns the names of the columns, and io.EOF for a text without any line.
func (c *CSV) Columns() ([]string, error) {
	if err := c.begin(); err != nil {
		return nil, err
	}
	names := make([]string, len(c.names))
	for i, name := range c.names {
		names[i] = jsontext.Unquote(name)
	}
	return names, nil
}

// Next implements Reader.
func (c *CSV) Next() ([]byte, error) {
	if err := c.begin(); err != nil {
		return nil, err
	}
	c.rows++
	err := c.record()
	for err == nil && len(c.names) > 1 && Blank(c.cells...) {
		err = c.record()
	}
	if err != nil {
		if errors.Is(err, io.EOF) {
			c.rows--
			return nil, c.end()
		}
		return nil, err
	}
	if len(c.cells) != len(c.names) && !c.trimmed() {
		return nil, c.wrongWidth()
	}
	if err := c.inspect(); err != nil {
		return nil, err
	}
	if c.Take != nil && len(c.null) == 0 && c.Take(c.Record(), c.names, c.cells) {
		return c.Record(), nil
	}
	c.row = append(c.row[:0], '{')
	for i, name := range c.names {
		if i > 0 {
			c.row = append(c.row, ',')
		}
		c.row = append(append(c.row, name...), ':')
		c.row = c.appendCell(c.row, c.cells[i])
	}
	return append(c.row, '}'), nil
}

// end returns io.EOF, or what is wrong with a header without rows.
func (c *CSV) end() error {
	if c.rows > 0 || c.checkNames == nil {
		return io.EOF
	}
	names, err := c.Columns()
	if err == nil {
		err = c.checkNames(names)
	}
	if err == nil {
		return io.EOF
	}
	c.begun = false // the header cannot be skipped as a row
	return err
}

func (c *CSV) wrongWidth() error {
	p := c.broken("the number of its cells is %d, that of the columns %d", len(c.cells), len(c.names))
	if len(c.cells) < len(c.names) || c.rows == 1 {
		return p.WithHint("each line needs one cell for each column; kalam load also reads files with titles, comments, footers and short rows")
	}
	return p.WithHint("a cell with the separator %q in it must be in double quotes", c.separator)
}

// Rejected implements Reader.
func (c *CSV) Rejected() (text []byte, ok bool) {
	if !c.begun || c.brokenOff() {
		return nil, false
	}
	if c.taken >= 0 {
		return c.buf[c.taken:c.pos], true
	}
	return c.line(c.maxRow), true
}

// trimmed drops empty cells behind the last column, which spreadsheets write.
func (c *CSV) trimmed() bool {
	for len(c.cells) > len(c.names) {
		last := c.cells[len(c.cells)-1]
		if len(last.Text) > 0 || last.Quoted {
			return false
		}
		c.cells = c.cells[:len(c.cells)-1]
	}
	return len(c.cells) == len(c.names)
}

func (c *CSV) appendCell(dst []byte, v Cell) []byte {
	if !v.Quoted && (len(v.Text) == 0 || slices.Contains(c.null, string(v.Text))) {
		return append(dst, "null"...)
	}
	return jsontext.AppendString(dst, v.Text)
}

// begin finds the separator and reads the names.
func (c *CSV) begin() error {
	if c.names != nil && c.begun {
		return nil
	}
	if err := c.findSeparator(); err != nil || c.names != nil {
		return err
	}
	if err := c.header(); err != nil {
		c.begun = false // without a header no row can be skipped
		return err
	}
	for len(c.cells) > 1 && len(c.cells[len(c.cells)-1].Text) == 0 {
		c.cells = c.cells[:len(c.cells)-1] // a separator at the end of the line
	}
	for _, v := range c.cells {
		c.names = append(c.names, jsontext.AppendString(nil, bytes.TrimSpace(v.Text)))
	}
	return nil
}

// record reads the cells of the next line that has any. A cell in quotes may span several.
func (c *CSV) record() error {
	for {
		if err := c.skipBlank(); err != nil {
			return err
		}
		c.begins, c.taken = c.next, -1
		end, complete, err := c.split()
		if err != nil {
			return err
		}
		if complete {
			breaks := bytes.Count(c.buf[c.pos:end], []byte("\n"))
			if breaks > 0 && c.joinsRows(c.buf[c.pos:end]) {
				return c.broken("a double quote joins %d lines, each of which has the cells of a whole row", breaks+1).
					WithHint("quote=none reads them as rows, quote=double as one row").Because(ErrQuote)
			}
			c.next += int64(breaks)
			c.taken, c.pos, c.width = c.pos, end, max(len(c.cells), len(c.names))
			return nil
		}
		if len(c.buf)-c.pos > c.maxRow {
			return c.tooLarge()
		}
		if err := c.more(); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
	}
}

// skipBlank moves to the first byte of the next line that is not empty.
func (c *CSV) skipBlank() error {
	for {
		for ; c.pos < len(c.buf) && (c.buf[c.pos] == '\n' || c.buf[c.pos] == '\r'); c.pos++ {
			if c.buf[c.pos] == '\r' || !c.afterCR {
				c.next++
			}
			c.afterCR = c.buf[c.pos] == '\r'
		}
		if c.pos < len(c.buf) {
			c.afterCR = false
			return nil
		}
		if err := c.fill(); err != nil {
			return err
		}
	}
}

// split finds the cells of the record at pos. It returns the place behind it, which is the end of
// its last line, or complete false if the record may go on in what is not read yet.
func (c *CSV) split() (end int, complete bool, err error) {
	c.cells, c.text = c.cells[:0], c.text[:0]
	text := c.buf[c.pos:]
	for at := 0; ; at++ {
		indent := c.indent(text[at:])
		at += indent
		v, n, ok, err := c.cell(text[at:])
		if err != nil || !ok {
			return 0, false, err
		}
		v.Indent = int32(indent)
		c.cells = append(c.cells, v)
		if at += n; at == len(text) || text[at] != c.separator {
			if at > c.maxRow {
				return 0, false, c.tooLarge()
			}
			return c.pos + at, true, nil
		}
	}
}

// cell reads the value at the beginning of text, and the place of what ends it: a separator or the
// end of the line. ok is false if text ends before that is certain.
func (c *CSV) cell(text []byte) (v Cell, n int, ok bool, err error) {
	if len(text) > 0 && text[0] == c.quote.char() && c.quote != NoQuote {
		return c.quotedCell(text)
	}
	n = plainCell(text, c.separator)
	return Cell{Text: text[:n]}, n, n < len(text) || c.atEnd(), nil
}

// plainCell returns the place of the first separator or line end in text, or its length. It looks at
// eight bytes at a time.
func plainCell(text []byte, separator byte) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	at := 0
	for ; at+8 <= len(text); at += 8 {
		word := binary.LittleEndian.Uint64(text[at:])
		a, b, c := word^ones*uint64(separator), word^ones*'\n', word^ones*'\r'
		// The first byte that is 0 in one of them gets its high bit set here, and none before it.
		if found := ((a-ones)&^a | (b-ones)&^b | (c-ones)&^c) & highs; found != 0 {
			return at + bits.TrailingZeros64(found)/8
		}
	}
	for at < len(text) && text[at] != separator && text[at] != '\n' && text[at] != '\r' {
		at++
	}
	return at
}

// broken reports what is wrong with the current record.
func (c *CSV) broken(format string, args ...any) *problem.Error {
	p := problem.New(problem.InvalidValue, format, args...)
	p.Message = "line " + strconv.FormatInt(c.begins, 10) + ": " + p.Message
	if c.rows > 0 {
		return p.WithPrefix(RowPrefix(c.rows))
	}
	return p
}

func (c *CSV) tooLarge() error {
	return c.broken("it is larger than %d bytes", c.maxRow).WithHint("perhaps a double quote is not closed").Because(ErrQuote)
}
