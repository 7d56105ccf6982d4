package loader

import (
	"bytes"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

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
