package loader

import (
	"bytes"
	"errors"
	"slices"
	"strings"
)

// layout is where the table is in a CSV or a sheet.
type layout struct {
	names    []string // as the file has them; "" for a column without a name
	header   *record  // nil if there is none
	first    int64    // the rows begin in this line or after it
	columns  []look
	trailing int // the usual number of cells in a row, which may end with empty ones
}

// headerRule is what the options say about the header.
type headerRule struct {
	present, absent bool
	exact           bool               // the first record is not a title or a comment
	tabs            bool               // separate the cells
	known           func(*record) bool // reports whether a record names columns of the table
}

var errNoRows = errors.New("there are no rows in it")

// findLayout finds the header among the first records of a file.
func findLayout(sample []*record, rule headerRule, notes *notes) (*layout, error) {
	if len(sample) == 0 {
		return nil, errNoRows
	}
	if !rule.exact {
		var titles tally
		width := usualWidth(sample)
		for _, r := range sample[:titleCount(sample)] {
			if rule.absent && width > 1 && len(r.cells) == width {
				break
			}
			titles.add(r)
		}
		notes.tally(&titles, "skipped above the table (--skip says how many lines to skip)")
		sample = sample[titles.count:]
	}
	first, role := sample[0], roleOf(sample)
	if first.fault != nil {
		return nil, first.fault
	}
	l := &layout{first: first.line}
	if rule.absent || role == roleRow && !rule.present && !rule.known(first) {
		if !rule.absent {
			notes.add("line %d looks like a row, so the file has no header; --header true takes it as the header", first.line)
		}
		l.names = make([]string, max(len(first.cells), usualWidth(sample)))
	} else {
		if role != roleHeader && !rule.present && !rule.known(first) {
			notes.add("line %d is taken as the header; --header false loads it as a row", first.line)
		}
		sample = l.readHeader(sample, rule.present && rule.exact, notes)
		if len(sample) > 1 && allLabels(sample[0]) && roleOf(sample) == roleHeader && sample[0].String() != first.String() {
			notes.add("loaded as a row, although it may belong to the header: line %d, %q", sample[0].line, shortened(sample[0].String()))
		}
	}
	if l.header != nil && hasRowNames(l.header, sample, rule.tabs) {
		l.names = slices.Insert(l.names, 0, "")
		notes.add("each row has one cell more than the header, so its first cell is taken as the name of the row, as R writes it")
	}
	l.columns, l.trailing = columnLooks(sample, len(l.names)), usualWidth(sample)
	return l, nil
}

// hasRowNames reports whether the rows begin with distinct names that have no heading. Unless the
// names are quoted or followed by tabs, a separator in a value is the likelier cause of the extra cell.
func hasRowNames(header *record, rows []*record, tabs bool) bool {
	seen := make(map[string]bool, len(rows))
	last := false
	for _, r := range rows {
		if len(r.cells) != len(header.cells)+1 || seen[string(r.cell(0))] || !tabs && (!r.cells[0].Quoted || !header.cells[0].Quoted) {
			return false
		}
		seen[string(r.cell(0))], last = true, last || r.extent() == len(r.cells)
	}
	return last && len(rows) > 1
}

// readHeader takes the names from the first records, and returns the others. A heading that spans
// several columns is joined with the names below it, unless the header is a single line.
func (l *layout) readHeader(sample []*record, single bool, notes *notes) []*record {
	l.header, l.names = sample[0], sample[0].names()
	for !single && spans(sample) {
		sample = sample[1:]
		above := ""
		for i, name := range sample[0].names() {
			if i == len(l.names) {
				l.names = append(l.names, "")
			}
			if l.names[i] != "" {
				above = l.names[i]
			}
			if name != "" {
				l.names[i] = strings.TrimSpace(above + " " + name)
			}
		}
	}
	if sample[0] != l.header {
		notes.add("lines %d to %d are joined into one header; --skip N --header true takes a single line", l.header.line, sample[0].line)
	}
	l.first = sample[0].line + 1
	return sample[1:]
}

// spans reports whether the first record has headings with gaps between them that the second fills
// with labels.
func spans(sample []*record) bool {
	if len(sample) < 3 || !allLabels(sample[1]) {
		return false
	}
	upper := sample[0]
	for i := upper.firstFilled(); i < upper.extent(); i++ {
		if len(upper.cell(i)) == 0 && len(sample[1].cell(i)) > 0 {
			return roleOf(sample[1:]) == roleHeader
		}
	}
	return false
}

func allLabels(r *record) bool {
	for i := range r.cells {
		if cell := r.cell(i); len(cell) > 0 && lookOf(cell) != looksLabel {
			return false
		}
	}
	return true
}

// maxPreamble is the most lines of keys and values that are looked for above a header.
const maxPreamble = 30

// titleCount returns how many records precede the table. It leaves at least one.
func titleCount(sample []*record) int {
	width := usualWidth(sample)
	n := 0
	for n+1 < len(sample) && (isComment(sample, n, width) || isTitle(sample[n:], width)) {
		n++
	}
	if spans(sample[n:]) {
		return n
	}
	for header := n + 1; header < min(len(sample)-1, n+maxPreamble); header++ {
		if followsPreamble(sample[n:header], sample[header:], width) {
			return header
		}
	}
	return n
}

// isComment reports whether record n is a comment, and neither a header nor a row that begins with #.
func isComment(sample []*record, n, width int) bool {
	marked, spaced := sample[n].commented()
	if !marked || !spaced && !slices.ContainsFunc(sample[n:], func(r *record) bool { marked, _ := r.commented(); return !marked }) {
		return false
	}
	if next, _ := sample[n+1].commented(); next || len(sample[n].cells) != width || width > 1 && sample[n].filled() == 1 {
		return true
	}
	switch roleOf(sample[n+1:]) {
	case roleHeader:
		return true
	case roleRow:
		return width == 1 && spaced
	case roleUnsure:
	}
	return spaced && (width == 1 || bytes.HasPrefix(sample[n].cells[1].Text, []byte(" "))) // a sentence with a comma
}

// isTitle reports whether the first record is a single text above a table of several columns.
func isTitle(sample []*record, width int) bool {
	r, next := sample[0], sample[1]
	if width == 1 || r.filled() > 1 {
		return false
	}
	below := roleOf(sample[1:])
	switch {
	case below == roleHeader, next.gap, next.filled() == 1 && lookOf(r.cell(r.firstFilled())) == looksLabel && len(r.cells) != 2:
		return true
	case len(r.cells) == 1: // or the header of a list such as 1,5 or Smith, John
		return below == roleUnsure && (len(next.cells) < 2 || !bytes.HasPrefix(next.cells[1].Text, []byte(" ")))
	case width == 2: // or a header with one name
		return below == roleUnsure && r.firstFilled() == 0
	}
	return roleOf(sample) != roleRow
}

// followsPreamble reports whether table begins with a header, and no record above it has its shape.
func followsPreamble(above, table []*record, width int) bool {
	header := table[0]
	if len(above) > 2 && above[0].filled() > 2 && allLabels(above[0]) {
		return false // another table
	}
	for _, r := range above {
		other := len(r.cells) != len(header.cells) && r.extent() != header.extent() && len(header.cells) == width
		sparse := 2*r.filled() <= header.filled()
		apart := header.gap && (r.extent() < header.extent() || len(above) == 1)
		if !other && !sparse && !apart {
			return false
		}
	}
	role := roleOf(table)
	return role == roleHeader && allLabels(header) || role == roleUnsure && header.gap && above[0].extent() < header.extent()
}
