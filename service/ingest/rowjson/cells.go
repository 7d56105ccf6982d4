package rowjson

import (
	"math"
	"unicode/utf8"
	"unsafe"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Cells decodes a record of an untyped file in place, without converting it to JSON. The next call
// of Draft then applies to that record. Cells returns false if it cannot decode every cell, in
// which case Draft reads the row as JSON and reports the error.
func (d *Drafter) Cells(record []byte, names [][]byte, cells []tabular.Cell) bool {
	return d.decoder.readCells(record, names, cells)
}

func (d *decoder) readCells(record []byte, names [][]byte, cells []tabular.Cell) bool {
	if d.header == nil {
		d.header = d.headerOf(names)
	}
	if len(d.header) != len(cells) || d.foreign {
		return false
	}
	d.begin()
	for i, column := range d.header {
		if !readCell(&d.values[column], &cells[i], &d.columns[column].Type) {
			return false
		}
		if d.set[column] = true; d.mayAlter(column) {
			d.watch(column, cells[i].Text)
		}
	}
	d.read = record
	return true
}

// headerOf returns the columns with the given names, which are JSON strings. The result is empty if
// a name is unknown or duplicated.
func (d *decoder) headerOf(names [][]byte) []int {
	header, seen := make([]int, 0, len(names)), make([]bool, len(d.columns))
	for _, name := range names {
		column, ok := d.named()[jsontext.Unquote(name)]
		if !ok || seen[column] {
			return []int{}
		}
		header, seen[column] = append(header, column), true
	}
	return header
}

// readCell sets v to the value that Spelling would return for a cell. It returns false if the cell
// needs the slow path. A text value shares the cell's memory.
func readCell(v *datum.Value, c *tabular.Cell, t *datum.Type) bool {
	text := c.Text
	if len(text) == 0 && (t.Kind != datum.Text && t.Kind != datum.Blob || !c.Quoted) {
		*v = datum.Value{}
		return true
	}
	s := unsafe.String(unsafe.SliceData(text), len(text))
	if t.Kind == datum.Text {
		*v = datum.TextOf(s)
		return utf8.Valid(text)
	}
	if len(text) == 0 {
		return false
	}
	if number(v, text, 0, t.Kind) == len(text) {
		return true
	}
	if t.Kind.IsJSON() || t.Kind == datum.List || !trimmed(text) {
		return false
	}
	var err error
	*v, err = datum.FromJSONText(s, *t)
	return err == nil && !infinite(v)
}

// infinite reports whether v is infinite, which may be the result of a finite number that is out of
// range.
func infinite(v *datum.Value) bool {
	return (v.Kind() == datum.Real || v.Kind() == datum.Double) && math.IsInf(v.Float(), 0)
}

// trimmed reports whether text is guaranteed to have no leading or trailing white space.
func trimmed(text []byte) bool {
	first, last := text[0], text[len(text)-1]
	return first > ' ' && first < utf8.RuneSelf && last > ' ' && last < utf8.RuneSelf
}
