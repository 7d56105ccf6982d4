package loader

import (
	"bytes"
	"context"
	"io"
	"slices"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// separators are the candidates. Of two that fit equally well the earlier wins, because it is the
// less likely to be part of a value.
const separators = "\t;|,"

// findDialect completes the options by the separator and the quote. The plain reading has double
// quotes and the separator of the first line. Another one is chosen only if the plain one does not
// give a table.
func (s *source) findDialect(notes *notes) (tabular.CSVOptions, error) {
	o := s.written.CSV(s.format)
	in, err := s.text()
	if err != nil {
		return o, err
	}
	defer in.close()
	text, err := io.ReadAll(io.LimitReader(in, sampleBytes))
	if err != nil {
		return o, err
	}
	if len(text) == sampleBytes {
		text = text[:bytes.LastIndexAny(text, "\r\n")+1]
	}
	if o.Separator == 0 {
		o.Separator = s.findSeparator(text, o, notes)
	}
	if o.Quote == "" && bytes.IndexByte(text, '"') < 0 && bytes.IndexByte(text, '\'') >= 0 {
		o.Quote = s.findQuote(text, o, notes)
	}
	if o.Spaces == "" {
		o.Spaces = s.findSpaces(text, o, notes)
	}
	return o, nil
}

// sample returns the first records of a text in a dialect.
func (s *source) sample(text []byte, o tabular.CSVOptions) []*record {
	sample, _ := csvRecords(bytes.NewReader(text), o).sample(s.options.skip()) // the survey reports the error
	return sample
}

func (s *source) findSeparator(text []byte, o tabular.CSVOptions, notes *notes) byte {
	if end := bytes.IndexAny(text, "\r\n"); end > 0 {
		if named, ok := tabular.NamedSeparator(text[:end]); ok {
			return named
		}
	}
	samples := make(map[byte][]*record)
	best, most := byte(','), 0
	for _, o.Separator = range []byte(separators) {
		samples[o.Separator] = s.sample(text, o)
		if score := regularity(samples[o.Separator]); score > most {
			best, most = o.Separator, score
		}
	}
	if most == 0 {
		return best
	}
	first := tabular.Separator(samples[best][0].text)
	switch plain := samples[first]; {
	case first == best || len(plain) == 0:
		return best
	case s.table.headedBy(plain[0], samples[best]):
		return first
	case !rectangular(plain) && !beginsTable(plain, samples[best]) || !s.prefersPlain(plain, samples[best]):
		return best
	}
	notes.add("the cells are not split at %q, because of line %d; --separator or --skip changes that", best, samples[first][0].line)
	return first
}

// beginsTable reports whether the first two lines are a table only in the plain reading, and the
// other reading has no header of its own. The lines with the other separator are then bad rows.
func beginsTable(plain, other []*record) bool {
	wide := slices.IndexFunc(other, func(r *record) bool { return len(r.cells) > 1 })
	if marked, _ := plain[0].commented(); marked || wide < 2 || len(plain) < 2 {
		return false
	}
	return len(plain[0].cells) > 1 && rectangular(plain[:2]) && !other[wide].gap && roleOf(other[wide:]) != roleHeader
}

// prefersPlain reports whether a regular plain reading stands against the reading with another
// separator.
func (s *source) prefersPlain(plain, other []*record) bool {
	if first := plain[0]; len(first.cells) > 1 { // but not 1,5;2,5 or name;price, net
		return allLabels(first) && !bytes.Contains(first.text, []byte(", "))
	}
	below := other[titleCount(other):] // a single column, unless titles stand above an evident header
	return len(below[0].cells) == 1 ||
		!below[0].gap && !s.table.namedBy(below[0]) && (roleOf(below) != roleHeader || !allLabels(below[0]))
}

// rectangular reports whether all records can be read and have equally many cells.
func rectangular(sample []*record) bool {
	return !slices.ContainsFunc(sample, func(r *record) bool { return r.fault != nil || len(r.cells) != len(sample[0].cells) })
}

// regularity rates how much the records look like a table: each with several cells counts, and
// counts double if it has the most frequent number of cells. A rectangular table has the best rating.
func regularity(sample []*record) int {
	width, score := usualWidth(sample), 0
	if len(sample) > 1 && width > 1 && rectangular(sample) {
		return 2*sampleRecords + 1
	}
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

// findQuote returns the single quote if it encloses every value of a column, and either encloses
// a cell of the first line as well or hides separators. Otherwise apostrophes belong to the values.
func (s *source) findQuote(text []byte, o tabular.CSVOptions, notes *notes) tabular.Quote {
	plain := s.sample(text, o)
	o.Quote = tabular.SingleQuote
	single := s.sample(text, o)
	if len(plain) == 0 || !hasQuotedColumn(single) {
		return ""
	}
	first := !s.written.Headless && !s.table.headedBy(plain[0], nil) &&
		slices.ContainsFunc(single[0].cells, func(c tabular.Cell) bool { return c.Quoted })
	if first || !rectangular(plain) && rectangular(single) {
		return tabular.SingleQuote
	}
	notes.add("apostrophes around values are kept; --quote single removes them")
	return ""
}

// hasQuotedColumn reports whether all cells of a column below the first record are quoted.
func hasQuotedColumn(sample []*record) bool {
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

// findSpaces applies the rule of tabular.Spaces to a text whose header need not be the first line.
func (s *source) findSpaces(text []byte, o tabular.CSVOptions, decided *notes) tabular.Spaces {
	o.Spaces = tabular.SkipSpaces
	trial := *s
	trial.csv = o
	if trial.findLayout(csvRecords(bytes.NewReader(text), o), new(notes)) != nil {
		return "" // the survey reports the error
	}
	if header := trial.layout.header; header != nil && tabular.Spaced(header.cells) {
		decided.add("%s", optionsAsFlags.Replace(tabular.SkippedSpacesNote))
		return tabular.SkipSpaces
	}
	sample := s.sample(text, o)
	first := slices.IndexFunc(sample, func(r *record) bool { return r.line >= trial.layout.first })
	if first >= 0 && tabular.SpacedText(sample[first].cells) {
		decided.add("%s", optionsAsFlags.Replace(tabular.KeptSpacesNote))
	}
	return ""
}

// mustKeepSpaces reports whether spaces would be skipped by default although the table has keys that
// were loaded with them. Without a key, all columns identify a row.
func (j *job) mustKeepSpaces(ctx context.Context) bool {
	if j.table == nil || j.written.Spaces != "" || j.source.csv.Spaces != tabular.SkipSpaces {
		return false
	}
	keys := j.table.names(func(c tableColumn) bool { return (c.key || !j.hasKey()) && c.typ.Kind == datum.Text })
	if len(keys) == 0 {
		return false
	}
	for i, key := range keys {
		keys[i] = name(key)
	}
	rows, _ := j.sql(ctx, tabular.SpacedKeysQuery(j.table.String(), keys)) // a user who cannot read the table can still load it
	return len(rows) > 0
}

// appendUnskipped appends the text that a cell has if its spaces are kept. Rows are identified by
// this text, so that the journals of releases that always kept the spaces remain valid.
func appendUnskipped(dst []byte, c tabular.Cell) []byte {
	for range c.Indent {
		dst = append(dst, ' ')
	}
	if c.Indent > 0 && c.Quoted {
		return append(dst, sqlquote.Ident(string(c.Text))...)
	}
	return append(dst, c.Text...)
}
