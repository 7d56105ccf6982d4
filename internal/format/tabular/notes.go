package tabular

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// The notes on how a file is read. The row API returns them as warnings, and the loader prints them.
const (
	SkippedSpacesNote = "spaces after separators are skipped, because the header has them too; spaces=keep keeps them"
	KeptSpacesNote    = "spaces after separators are kept in text values; spaces=skip skips them"
	DecimalPointNote  = "read with a decimal point; decimal=comma reads the point as a thousands separator"
	AccountingNote    = "numbers in parentheses or with a final minus sign are read as negative; a TEXT column keeps them"
)

var integers = []datum.Kind{datum.SmallInt, datum.Integer, datum.BigInt}

// Warnings returns what the sender should know about how the rows so far were read.
func (c *CSV) Warnings() []string {
	warnings := slices.Clone(c.warnings)
	for _, w := range c.watched {
		if w.negative != "" {
			warnings = append(warnings, fmt.Sprintf("%s (%s): %s", c.names[w.place], w.negative, AccountingNote))
		}
		if w.doubtful != "" && !w.settled {
			warnings = append(warnings, fmt.Sprintf("%s (%s): %s", c.names[w.place], w.doubtful, DecimalPointNote))
		}
	}
	return warnings
}

// watchedColumn is a numeric column, with the first cell that needs each note.
type watchedColumn struct {
	place    int
	integer  bool
	settled  bool   // the decimal separator is given, or a cell such as 1.5 shows it
	doubtful string // such as 25.000
	negative string // such as (7.25)
}

func (c *CSV) watchNumbers() {
	for i, name := range c.names {
		if kind := c.kindOf(jsontext.Unquote(name)); slices.Contains(numbers, kind) {
			c.watched = append(c.watched, watchedColumn{place: i, integer: slices.Contains(integers, kind), settled: c.decimal != ""})
		}
	}
	c.kindOf = nil
}

// inspect collects the notes on the current record. It refuses a cell such as 25.000 for an integer
// column, unless commas separate the cells.
func (c *CSV) inspect() error {
	if c.kindOf != nil {
		c.watchNumbers()
	}
	if c.rows == 1 && c.spaces == "" && SpacedText(c.cells) {
		c.warnings = append(c.warnings, KeptSpacesNote)
	}
	for i := range c.watched {
		w := &c.watched[i]
		text := c.cells[w.place].Text
		if len(text) > 0 && !isDigit(text[len(text)-1]) && w.negative == "" {
			if n, ok := cmp.Or(c.decimal, Point).Scan(bytes.TrimSpace(text)); ok && n.Accounting {
				w.negative = jsontext.Shortened(bytes.TrimSpace(text))
			}
		}
		if w.settled || bytes.IndexByte(text, '.') < 0 {
			continue
		}
		text = bytes.TrimSpace(text)
		_, point := Point.Scan(text)
		switch _, comma := Comma.Scan(text); {
		case !point:
		case !comma:
			w.settled = !w.integer
		case w.integer && c.separator != ',':
			return problem.New(problem.InvalidValue, "column %s: the point in %q may precede a fraction or separate thousands", c.names[w.place], text).WithPrefix(RowPrefix(c.rows)).
				WithHint("say which: decimal=point or decimal=comma")
		case w.doubtful == "":
			w.doubtful = string(text)
		}
	}
	return nil
}
