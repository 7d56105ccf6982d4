package copyformat

import (
	"encoding/binary"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

const (
	signature = "PGCOPY\n\377\r\n\000"
	endMarker = `\.`
	// The text format writes each of the controls as a backslash and the letter with the same index.
	controls, controlLetters = "\b\f\n\r\t\v", "bfnrtv"
)

// Writer encodes rows.
type Writer struct {
	*Format
	columns []pgvalue.Column
	style   pgvalue.Style
	quoted  []bool
	special [256]bool // the bytes that need quotes or an escape
	begun   bool
}

// NewWriter returns a Writer for rows with the columns.
func (f *Format) NewWriter(columns []pgvalue.Column, style pgvalue.Style) (w *Writer, err error) {
	w = &Writer{Format: f, columns: columns, style: f.styleIn(style)}
	special := []byte(controls + `\`)
	if f.csv {
		special = []byte{'\r', '\n', f.quote}
	}
	for _, c := range append(special, f.delimiter) {
		w.special[c] = true
	}
	w.quoted, err = f.selected("force_quote", columns)
	return w, err
}

// Header returns the line with the names of the columns, or nil.
func (w *Writer) Header() (line []byte, err error) {
	if !w.header {
		return nil, nil
	}
	for i, c := range w.columns {
		if i > 0 {
			line = append(line, w.delimiter)
		}
		line = w.encode(append(line, c.Name...), len(line), false)
	}
	return w.style.Encoding.Encode(append(line, '\n'), 0)
}

// Trailer returns what follows the last row, or nil.
func (w *Writer) Trailer() []byte {
	if !w.Binary {
		return nil
	}
	return w.appendCount(nil, -1)
}

// appendCount begins a binary row. Clients expect the signature in the same message as the first row.
func (w *Writer) appendCount(dst []byte, fields int) []byte {
	if !w.begun {
		w.begun, dst = true, binary.BigEndian.AppendUint64(append(dst, signature...), 0)
	}
	return binary.BigEndian.AppendUint16(dst, uint16(fields))
}

// AppendRow appends a row.
func (w *Writer) AppendRow(dst []byte, values []datum.Value) (_ []byte, err error) {
	if w.Binary {
		dst = w.appendCount(dst, len(values))
		for i := 0; i < len(values) && err == nil; i++ {
			dst, err = w.style.AppendField(dst, values[i], &w.columns[i].Type)
		}
		return dst, err
	}
	start := len(dst)
	for i, v := range values {
		if i > 0 {
			dst = append(dst, w.delimiter)
		}
		if v.IsNull() {
			dst = append(dst, w.null...)
		} else {
			dst = w.encode(w.style.AppendText(dst, v, &w.columns[i].Type), len(dst), w.quoted[i])
		}
	}
	return w.style.Encoding.Encode(append(dst, '\n'), start)
}

// encode quotes or escapes the field dst[start:] if that is necessary.
func (w *Writer) encode(dst []byte, start int, force bool) []byte {
	text := dst[start:]
	force = force || w.csv && (string(text) == w.null || len(w.columns) == 1 && string(text) == endMarker)
	if !force && !slices.ContainsFunc(text, func(c byte) bool { return w.special[c] }) {
		return dst
	}
	for _, c := range text {
		if w.csv && (c == w.quote || c == w.escape) {
			dst = append(dst, w.escape)
		} else if !w.csv && w.special[c] {
			if i := strings.IndexByte(controls, c); i >= 0 {
				c = controlLetters[i]
			}
			dst = append(dst, '\\')
		}
		dst = append(dst, c)
	}
	if w.csv {
		return append(slices.Replace(dst, start, start+len(text), w.quote), w.quote)
	}
	return slices.Delete(dst, start, start+len(text))
}
