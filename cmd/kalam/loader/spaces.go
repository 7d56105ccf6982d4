package loader

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/tabular"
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

// checkSpacedKeys refuses to skip spaces unasked if the table has keys that were loaded with them. The
// rows of the file would not match those keys. Without a key, all columns identify a row.
func (j *job) checkSpacedKeys(ctx context.Context) error {
	if j.created || j.written.Spaces != "" || j.source.csv.Spaces != tabular.SkipSpaces {
		return nil
	}
	for _, key := range j.table.names(func(c tableColumn) bool { return (c.key || !j.hasKey()) && c.typ.Kind == expr.Text }) {
		// A user who cannot read the table can still load it.
		if rows, _ := j.sql(ctx, fmt.Sprintf("SELECT 1 FROM %s WHERE %s LIKE ' %%' LIMIT 1", j.table, name(key))); len(rows) > 0 {
			return invalid("values of %q in %s begin with a space, but the spaces of this file would be skipped", key, j.table).
				WithHint("continue with --spaces keep, or confirm with --spaces skip")
		}
	}
	return nil
}

// appendUnskipped appends the text that a cell has if its spaces are kept. Rows are identified by
// this text, so that the journals of releases that always kept the spaces remain valid.
func appendUnskipped(dst []byte, c tabular.Cell) []byte {
	for range c.Indent {
		dst = append(dst, ' ')
	}
	if c.Indent > 0 && c.Quoted {
		return append(dst, quoted(string(c.Text))...)
	}
	return append(dst, c.Text...)
}
