package loader

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"unicode"
	"unicode/utf8"
)

// checkHeader refuses a table whose first line would be the header, although it looks like a comment
// or a title above another header.
func checkHeader(table []*record) error {
	first, later := table[0], laterHeader(table)
	if later == nil {
		return nil
	}
	return invalid("line %d may be a title or belong to the table: %q", first.line, shortened(first.String())).
		WithHint("--skip %d takes line %d as the header, --skip %d line %d", later.line-1, later.line, first.line-1, first.line)
}

// laterHeader returns a line below the first one that is more likely to be the header, or nil.
func laterHeader(table []*record) *record {
	first := table[0]
	_, comment := first.commented()
	title := first.extent()-first.firstFilled() == first.filled() // no gaps, as a header of groups has
	for n := 1; n < min(len(table)-1, maxRemarks+1); n++ {
		r, rows := table[n], table[n+1:]
		if _, spaced := r.commented(); spaced {
			continue
		}
		if comment && allLabels(r) && (roleOf(table[n:]) == roleHeader || first.singleText(r) && sentence.Match(first.cell(0))) {
			return r
		}
		if r.extent() > first.extent() && title && allLabels(r) && namesAll(r, rows) && labelsValues(r, rows) {
			return r
		}
		if comment = false; r.filled() >= len(r.cells) {
			break
		}
	}
	return nil
}

var columnName = regexp.MustCompile(`(?i)^(id|sku|key|code|name|item|product|category|country|region|label)$`)

// checkFirstRow refuses a table whose first line would be a row, although it may be a header such as
// sku,10,20,30: a name followed by ascending numbers.
func checkFirstRow(table []*record) error {
	first := table[0]
	if len(first.cells) < 3 || len(table) < 2 || lookOf(first.cell(0)) != looksLabel {
		return nil
	}
	var previous float64
	for i := 1; i < len(first.cells); i++ {
		n, err := strconv.ParseFloat(string(first.cell(i)), 64)
		if ascending := err == nil && (i == 1 || n > previous); !ascending {
			return nil
		}
		previous = n
	}
	name := first.cell(0)
	alike := slices.ContainsFunc(table[1:], func(r *record) bool { return beginsLower(r.cell(0)) })
	recurring := slices.ContainsFunc(table[1:], func(r *record) bool { return bytes.Equal(r.cell(0), name) })
	if recurring || !columnName.Match(name) && (!beginsLower(name) || alike) {
		return nil
	}
	return invalid("line %d may be the header or a row: %q", first.line, shortened(first.String())).
		WithHint("--header true takes it as the header, --header false loads it as a row")
}

// mayBeName reports whether a text is more like the name of a column than like a title.
func mayBeName(text []byte) bool {
	return columnName.Match(text) || beginsLower(text) && !bytes.Contains(text, []byte(" "))
}

func beginsLower(text []byte) bool {
	r, _ := utf8.DecodeRune(text)
	return unicode.IsLower(r)
}
