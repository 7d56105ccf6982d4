package tabular

import (
	"bytes"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/jsontext"
	"kalamlog.dev/kalam/internal/problem"
)

var integers = []expr.Kind{expr.SmallInt, expr.Integer, expr.BigInt}

// Warnings returns what the sender should know about how the rows so far were read.
func (c *CSV) Warnings() []string { return c.warnings }

// watchThousands finds the columns in which a point may separate thousands: integers, and all
// numbers in a file with semicolons, which is usual where the decimal separator is a comma.
func (c *CSV) watchThousands() {
	for i, name := range c.names {
		kind := c.kindOf(jsontext.Unquote(name))
		if integer := slices.Contains(integers, kind); integer || c.separator == ';' && slices.Contains(numbers, kind) {
			c.watched = append(c.watched, watchedColumn{place: i, integer: integer})
		}
	}
	c.kindOf = nil
}

// watchedColumn is a column whose cells checkThousands looks at.
type watchedColumn struct {
	place   int
	integer bool
	warned  bool
}

// checkThousands looks for cells such as 25.000 in the current record. It refuses one for an integer
// column unless commas separate the cells, and warns of the first one in each other column.
func (c *CSV) checkThousands() error {
	if c.kindOf != nil {
		c.watchThousands()
	}
	for i := range c.watched {
		w := &c.watched[i]
		text := c.cells[w.place].Text
		if w.warned || len(text) < len("1.000") || bytes.IndexByte(text, '.') < 0 {
			continue
		}
		text = bytes.TrimSpace(text)
		_, point := Point.Scan(text)
		if _, comma := Comma.Scan(text); !point || !comma {
			continue
		}
		const hint = "say which: decimal=point or decimal=comma"
		doubt := fmt.Sprintf("%scolumn %s: the point in %q may precede a fraction or separate thousands", RowPrefix(c.rows), c.names[w.place], text)
		if w.integer && c.separator != ',' {
			return problem.New(problem.InvalidValue, "%s", doubt).WithHint(hint)
		}
		w.warned, c.warnings = true, append(c.warnings, doubt+", and is read as a decimal point; "+hint)
	}
	return nil
}
