package copyformat

import (
	"bufio"
	"cmp"
	"errors"
	"io"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// maxRowBytes bounds the input of one row. It admits the hexadecimal form of the largest log entry.
const maxRowBytes = 32 << 20

// Reader decodes rows.
type Reader struct {
	*Format
	// Line is the line on which the last row ended, or its number in the binary format.
	Line int64
	// Column names the column whose value was invalid.
	Column string

	in                 io.Reader
	rows               *bufio.Scanner
	columns            []pgvalue.Column
	style              pgvalue.Style
	forceNull, notNull []bool
	values             []datum.Value
	buffer             []byte
}

// NewReader returns a Reader for rows with the columns.
func (f *Format) NewReader(in io.Reader, columns []pgvalue.Column, style pgvalue.Style) (r *Reader, err error) {
	r = &Reader{Format: f, in: in, rows: bufio.NewScanner(in), columns: columns, style: f.styleIn(style), values: make([]datum.Value, len(columns))}
	if r.rows.Buffer(make([]byte, 64<<10), maxRowBytes); f.Binary {
		r.rows.Split(r.splitBinary)
	} else {
		r.rows.Split(newLineSplitter(f, &r.Line).split)
	}
	if r.forceNull, err = f.selected("force_null", columns); err == nil {
		r.notNull, err = f.selected("force_not_null", columns)
	}
	return r, err
}

// Read returns the next row, which is valid until the next call. It returns io.EOF after it has read all
// of the input.
func (r *Reader) Read() ([]datum.Value, error) {
	if r.Line == 0 {
		if err := r.readHeader(); err != nil {
			return nil, err
		}
	}
	if err := r.scan(); err != nil {
		return nil, err
	}
	if r.Binary {
		return r.values, r.decodeBinary(r.rows.Bytes())
	}
	err := r.splitLine()
	for i := 0; i < len(r.values) && err == nil; i++ {
		if v := &r.values[i]; !v.IsNull() {
			if *v, err = r.style.ParseText(v.Str(), r.columns[i].Type); err != nil {
				r.Column = r.columns[i].Name
			}
		}
	}
	return r.values, err
}

func (r *Reader) splitLine() error {
	line, err := r.style.Encoding.Decode(r.rows.Bytes())
	if err != nil {
		return err
	}
	return r.splitFields(string(line))
}

func (r *Reader) scan() error {
	r.Line++
	switch found, err := r.rows.Scan(), r.rows.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return fail("54000", "a row of COPY can have at most %d MiB", maxRowBytes>>20)
	case found || err != nil:
		return err
	}
	_, err := io.Copy(io.Discard, r.in) // what follows the end marker
	return cmp.Or(err, io.EOF)
}

func (r *Reader) readHeader() error {
	if r.Binary {
		return readBinaryHeader(r.in)
	} else if !r.header {
		return nil
	}
	if err := r.scan(); err != nil || !r.matchHeader {
		return err
	}
	if err := r.splitLine(); err != nil {
		return err
	}
	for i, v := range r.values {
		if v.IsNull() || v.Str() != r.columns[i].Name {
			return malformed("column name mismatch in header line field %d: got %.100q, expected %q", i+1, v, r.columns[i].Name)
		}
	}
	return nil
}
