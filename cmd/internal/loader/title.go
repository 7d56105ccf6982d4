package loader

import (
	"bytes"
	"slices"
)

// skipTitles returns the records from the first line of the table on. A line that has the table's
// number of cells may be the header or a row, so it is skipped only on strong evidence.
// doubted says that a note names rows which may be titles or the header.
func skipTitles(sample []*record, rule headerRule, notes *notes) (table []*record, doubted bool, err error) {
	width, guessed := usualWidth(sample), titleCount(sample)
	n := slices.IndexFunc(sample[:guessed], func(r *record) bool { return len(r.cells) == width })
	nearer := slices.IndexFunc(sample[:guessed], func(r *record) bool { return len(r.cells) == width && r.filled() > 1 })
	switch {
	case n < 0:
		n = guessed
	case rule.absent, rule.allLines:
	case evidentTitles(sample[n:guessed], sample[guessed:], rule):
		n = guessed
	case nearer > n && evidentTitles(sample[n:nearer], sample[nearer:], rule):
		n = nearer
	}
	if r := doubtfulTitle(sample[:n], sample[n], rule); r != nil {
		return nil, false, invalid("line %d may be a title or belong to the table: %q", r.line, shortened(r.String())).
			WithHint("--skip %d begins the table at line %d, --skip 0 at the first line", sample[n].line-1, sample[n].line)
	}
	var skipped, kept tally
	for _, r := range sample[:n] {
		skipped.add(r)
	}
	notes.tally(&skipped, "skipped above the table (--skip says how many lines to skip)")
	if n < guessed && !rule.absent && !rule.known(sample[n]) {
		for _, r := range sample[n+1 : guessed+1] {
			kept.add(r)
		}
		notes.tally(&kept, "read as a row, although it may be a title or the header (--skip says how many lines to skip)")
	}
	return sample[n:], kept.count > 0, nil
}

// maxRemarks is the most lines that are skipped as titles, or as a footer.
const maxRemarks = 5

// doubtfulTitle returns the first of the lines above first that must not be skipped without --skip,
// or nil. Several texts directly above first may be a header and rows of one value each.
func doubtfulTitle(above []*record, first *record, rule headerRule) *record {
	var titles []*record
	adjacent := 0 // titles below the last empty line
	for _, r := range above {
		if rule.allLines || rule.rejects {
			return r
		}
		if r.gap {
			adjacent = 0
		}
		if marked, spaced := r.commented(); spaced || marked && r.filled() == 1 {
			continue
		}
		name := r == above[len(above)-1] && !first.gap && !rule.known(first) && mayBeName(r.cell(r.firstFilled()))
		if name || !r.singleText(first) {
			return r
		}
		titles, adjacent = append(titles, r), adjacent+1
	}
	if len(titles) > maxRemarks || adjacent > 1 && !first.gap {
		return titles[0]
	}
	return nil
}

// evidentTitles reports whether table begins with an evident header, and none of the lines above it
// resembles a header or a row. docs/reference/load-detection.md states this rule.
func evidentTitles(above, table []*record, rule headerRule) bool {
	header, rows := table[0], table[1:]
	for _, r := range above {
		_, comment := r.commented()
		at := r.firstFilled()
		alone := len(r.cells) > 1 && r.filled() == 1 && at <= header.firstFilled() && lookOf(r.cell(at)) == looksLabel
		apart := header.gap && 2*r.filled() <= header.filled()
		if len(r.cells) == len(header.cells) && (rule.known(r) || !comment && !alone && !apart) {
			return false
		}
	}
	if rule.known(header) || header.gap && header.filled() > 2 && roleOf(table) != roleRow {
		return true
	}
	return allLabels(header) && namesAll(header, rows) && labelsValues(header, rows)
}

// namesAll reports whether each column that has a value has a name in header.
func namesAll(header *record, rows []*record) bool {
	for i := range header.cells {
		if len(header.cell(i)) == 0 && slices.ContainsFunc(rows, func(r *record) bool { return len(r.cell(i)) > 0 }) {
			return false
		}
	}
	return true
}

// labelsValues reports whether a text in header stands above a column that has values, but no text.
// Copies of the header and lines with another number of cells do not count.
func labelsValues(header *record, rows []*record) bool {
	rows = slices.DeleteFunc(slices.Clone(rows[:min(len(rows), rowsBelow)]), func(r *record) bool {
		return len(r.cells) != len(header.cells) || r.repeats(header)
	})
	for i := range header.cells {
		var count [looks]int
		for _, r := range rows {
			count[lookOf(r.cell(i))]++
		}
		if lookOf(header.cell(i)) == looksLabel && count[looksLabel] == 0 && count[looksMissing] < len(rows) {
			return true
		}
	}
	return false
}

// maxPreamble is the most lines of keys and values that are looked for above a header.
const maxPreamble = 30

// titleCount returns how many records seem to precede the table. It leaves at least one.
func titleCount(sample []*record) int {
	width := usualWidth(sample)
	n := 0
	for n+1 < len(sample) && (isComment(sample, n, width) || isTitle(sample[n:], width)) {
		n++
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
