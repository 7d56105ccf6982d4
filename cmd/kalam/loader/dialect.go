package loader

import (
	"bytes"
	"io"
	"slices"

	"kalamlog.dev/kalam/internal/tabular"
)

// separators are the candidates. Of two that fit equally well the earlier wins, because it is the
// less likely to be part of a value.
const separators = "\t;|,"

// findDialect completes o by the separator and the quote that fit the beginning of the file.
func findDialect(f *file, o tabular.CSVOptions, skip int64) (tabular.CSVOptions, error) {
	s, err := f.text()
	if err != nil {
		return o, err
	}
	defer s.close()
	text, err := io.ReadAll(io.LimitReader(s, sampleBytes))
	if err != nil {
		return o, err
	}
	if o.Separator == 0 {
		o.Separator = findSeparator(text, o, skip)
	}
	if o.Quote == "" && singleQuoted(text, o, skip) {
		o.Quote = tabular.SingleQuote
	}
	return o, nil
}

func findSeparator(text []byte, o tabular.CSVOptions, skip int64) byte {
	if end := bytes.IndexAny(text, "\r\n"); end > 0 {
		if named, ok := tabular.NamedSeparator(text[:end]); ok {
			return named
		}
	}
	best, most := byte(','), 0
	for _, o.Separator = range []byte(separators) {
		sample, _ := csvRecords(bytes.NewReader(text), o).sample(skip) // text is in memory
		if score := regularity(sample); score > most {
			best, most = o.Separator, score
		}
	}
	return best
}

// regularity rates how much the records look like a table: each with several cells counts, and
// counts double if it has the most frequent number of cells.
func regularity(sample []*record) int {
	width, score := usualWidth(sample), 0
	for _, r := range sample {
		if marked, spaced := r.commented(); len(r.cells) > 1 && width > 1 && (!marked || !spaced) {
			if score++; len(r.cells) == width {
				score++
			}
		}
	}
	return score
}

// usualWidth returns the most frequent number of cells. Titles and comments do not count.
func usualWidth(sample []*record) int {
	counts := make(map[int]int)
	width, wide, single := 1, 0, 0
	for i, r := range sample {
		if marked, _ := r.commented(); marked && i+1 < len(sample) && wide == 0 || r.fault != nil {
			continue
		}
		n := len(r.cells)
		if n > 1 {
			wide++
			if counts[n]++; counts[n] > counts[width] || counts[n] == counts[width] && n > width {
				width = n
			}
		} else if wide > 0 {
			single++
		}
	}
	if len(sample) > 0 && len(sample[0].cells) == 1 && (single > wide || wide == 1 && !sample[len(sample)-1].gap) {
		return 1 // a list in which some values contain the separator
	}
	return width
}

// singleQuoted reports whether a text has no double quotes, and a column in which every value is
// enclosed in single quotes.
func singleQuoted(text []byte, o tabular.CSVOptions, skip int64) bool {
	if bytes.IndexByte(text, '"') >= 0 || bytes.IndexByte(text, '\'') < 0 {
		return false
	}
	o.Quote = tabular.SingleQuote
	sample, _ := csvRecords(bytes.NewReader(text), o).sample(skip) // text is in memory
	if len(sample) < 3 || slices.ContainsFunc(sample[:len(sample)-1], func(r *record) bool { return r.fault != nil }) {
		return false
	}
	for i := range sample[1].cells {
		if !slices.ContainsFunc(sample[1:], func(r *record) bool { return i >= len(r.cells) || !r.cells[i].Quoted }) {
			return true
		}
	}
	return false
}
