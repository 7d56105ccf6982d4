package loader

import (
	"errors"
	"slices"
)

// layout is where the table is in a CSV or a sheet.
type layout struct {
	names    []string // as the file has them; "" for a column without a name
	header   *record  // nil if there is none
	distinct bool     // the header differs in kind from the rows, so a copy of it is not a row
	first    int64    // the rows begin in this line or after it
	columns  []look
	trailing int // the usual number of cells in a row, which may end with empty ones
}

// headerRule is what the options say about the header.
type headerRule struct {
	present, absent bool
	exact           bool               // the first record is not a title or a comment
	allLines        bool               // no line is skipped as a title
	rejects         bool               // a title is refused, because it cannot be set aside
	tabs            bool               // separate the cells
	known           func(*record) bool // reports whether a record names columns of the table
}

var errNoRows = errors.New("there are no rows in it")

// findLayout finds the header among the first records of a file.
func findLayout(sample []*record, rule headerRule, notes *notes) (*layout, error) {
	if len(sample) == 0 {
		return nil, errNoRows
	}
	doubted := false
	if !rule.exact {
		var err error
		if sample, doubted, err = skipTitles(sample, rule, notes); err != nil {
			return nil, err
		}
	}
	first, role := sample[0], roleOf(sample)
	if first.fault != nil {
		return nil, first.fault
	}
	l := &layout{first: first.line}
	if rule.absent || role == roleRow && !rule.present && !rule.known(first) {
		if !rule.absent {
			if err := checkFirstRow(sample); err != nil {
				return nil, err
			}
			notes.add("line %d looks like a row, so the file has no header; --header true takes it as the header", first.line)
		}
		l.names = make([]string, max(len(first.cells), usualWidth(sample)))
	} else {
		if !rule.exact && !rule.allLines && !rule.known(first) {
			if err := checkHeader(sample); err != nil {
				return nil, err
			}
		}
		if role != roleHeader && !rule.present && !rule.known(first) {
			notes.add("line %d is taken as the header; --header false loads it as a row", first.line)
		}
		l.header, l.names, l.first, sample = first, first.names(), first.line+1, sample[1:]
		l.distinct = first.filled() > 1 && labelsValues(first, sample)
		if len(sample) > 1 && !doubted && allLabels(sample[0]) && roleOf(sample) == roleHeader && !sample[0].repeats(first) {
			notes.add("read as a row, although it may belong to the header: line %d, %q", sample[0].line, shortened(sample[0].String()))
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

func allLabels(r *record) bool {
	for i := range r.cells {
		if cell := r.cell(i); len(cell) > 0 && lookOf(cell) != looksLabel {
			return false
		}
	}
	return true
}
