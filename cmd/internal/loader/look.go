package loader

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"kalamlog.dev/kalam/internal/format/tabular"
)

// look is what a cell appears to be at a glance. It tells a header from a row, and never decides
// on the type of a column.
type look uint8

const (
	looksMissing look = iota // empty, or a marker such as NA
	looksLabel
	looksNumber
	looksTime // a date, a time or a range
	looksBool
	looksAddress // of mail or the web
	looks
)

var missingMarkers = []string{"", "na", "n/a", "#n/a", "nan", "null", "none", "nil", "missing", "unknown", "-", "--", "?", ".", `\n`}

func lookOf(cell []byte) look {
	text := strings.ToLower(string(cell))
	switch {
	case slices.Contains(missingMarkers, text):
		return looksMissing
	case text == "true" || text == "false":
		return looksBool
	case !strings.Contains(text, " ") && (strings.Contains(text, "://") || strings.Index(text, "@") > 0 && strings.Contains(text, ".")):
		return looksAddress
	}
	if _, ok := tabular.ScanDate(string(cell)); ok {
		return looksTime
	}
	bare := bytes.TrimFunc(cell, func(r rune) bool { return unicode.Is(unicode.Sc, r) || strings.ContainsRune("<>=~()%+- ", r) })
	_, point := tabular.Point.Scan(bare)
	if _, comma := tabular.Comma.Scan(bare); point || comma {
		return looksNumber
	}
	if len(bare) > 0 && len(bytes.Trim(bare, "0123456789:-/. ")) == 0 {
		return looksTime
	}
	return looksLabel
}

// rowsBelow is how many rows show what the columns below a line hold.
const rowsBelow = 40

// columnLooks returns the look of at least half of the values in each column, or looksLabel.
func columnLooks(rows []*record, width int) []look {
	counts := make([][looks]int, width)
	for _, r := range rows[:min(len(rows), rowsBelow)] {
		if _, comment := r.commented(); comment || width > 1 && r.filled() < 2 && lookOf(r.cell(r.firstFilled())) == looksLabel {
			continue
		}
		for i := range min(width, len(r.cells)) {
			counts[i][lookOf(r.cell(i))]++
		}
	}
	columns := make([]look, width)
	for i, count := range counts {
		total := 0
		for _, n := range count[looksLabel:] {
			total += n
		}
		columns[i] = looksLabel
		for l := looks - 1; l > looksLabel; l-- {
			if count[l] > 0 && 2*count[l] >= total {
				columns[i] = l
			}
		}
	}
	return columns
}

// role is what a line is for the lines below it.
type role uint8

const (
	roleUnsure role = iota
	roleHeader      // it has labels above numbers or dates
	roleRow         // it has values like those below it
)

// roleOf compares the first record of sample with the others.
func roleOf(sample []*record) role {
	if len(sample) == 0 {
		return roleUnsure
	}
	first, below := sample[0], sample[1:]
	if len(below) == 0 {
		below = sample
	}
	labels, others, values := 0, 0, 0
	for i, column := range columnLooks(below, len(first.cells)) {
		switch l := lookOf(first.cell(i)); {
		case column == looksLabel, l == looksMissing:
		case l == column:
			values++
		case l == looksLabel:
			labels++
		default:
			others++
		}
	}
	switch {
	case labels > 0 && labels+others >= values:
		return roleHeader
	case labels > 0, others > values, len(sample) > 1 && series(first):
		return roleUnsure
	case values > 0, len(sample) > 1 && recurs(first, below):
		return roleRow
	}
	return roleUnsure
}

// series reports whether the numbers of a record are years in order, or count its columns.
func series(r *record) bool {
	var numbers []int
	for i := range r.cells {
		if n, err := strconv.Atoi(string(r.cell(i))); err == nil {
			numbers = append(numbers, n)
		} else if len(numbers) > 0 && len(r.cell(i)) > 0 {
			return false
		}
	}
	if len(numbers) < 2 {
		return false
	}
	years, counted := true, numbers[0] == 0 && len(numbers) > 2 || numbers[0] <= 1 && len(r.cell(0)) == 0
	for i, n := range numbers {
		years = years && n >= 1800 && n <= 2200 && (i == 0 || n != numbers[i-1] && (n > numbers[i-1]) == (numbers[1] > numbers[0]))
		counted = counted && n == numbers[0]+i
	}
	return years || counted
}

// recurs reports whether cells of first recur in their columns, as names of columns seldom do. Data
// dictionaries and word lists have their own names as values, so if all cells resemble names, one
// that is not a common name must recur twice.
func recurs(first *record, below []*record) bool {
	rows, counts := 0, make([]int, len(first.cells))
	for n, r := range below {
		if r.gap && n > 0 {
			break // another table may follow, with some of the same names
		}
		var same []int
		for i := range first.cells {
			if len(first.cell(i)) > 0 && bytes.Equal(first.cell(i), r.cell(i)) {
				same = append(same, i)
			}
		}
		if len(same) > 0 && len(same) < first.filled() { // not a repeated header
			rows++
			for _, i := range same {
				counts[i]++
			}
		}
	}
	for i, count := range counts {
		if cell := first.cell(i); !mayBeName(cell) || count > 1 && !columnName.Match(cell) {
			return rows >= 2
		}
	}
	return false
}
