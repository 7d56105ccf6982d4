package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// comparison is the result of comparing all tables once. Its maps have the tables' names as keys.
type comparison struct {
	rows        int
	stops       map[string]string
	differences map[string]string
	omitted     []string // generated columns that Kalam lacks
}

// compare compares the source's tables with Kalam's, except for those that have stopped.
func (f *follower) compare(ctx context.Context, tables catalog) (comparison, error) {
	c := comparison{stops: map[string]string{}, differences: map[string]string{}}
	targets, err := f.tables(ctx)
	if err != nil {
		return c, err
	}
	for name, target := range targets {
		if target.stop != "" {
			c.stops[name] = target.stop
		} else if tables.find(name) == nil {
			c.differences[name] = "Kalam follows the table, but the source has none of this name"
		}
	}
	for _, t := range tables {
		target, ok := targets[t.String()]
		if !ok && !t.Unlogged && !t.Partition {
			c.differences[t.String()] = "Kalam does not follow the table"
		}
		if !ok || target.stop != "" {
			continue
		}
		want, err := f.source.query(ctx, "SELECT * FROM "+t.only())
		if err != nil {
			return c, err
		}
		got, err := f.target.query(ctx, "SELECT * FROM "+target.quoted)
		if err != nil {
			c.differences[t.String()] = err.Error()
			continue
		}
		c.add(t, want, got)
	}
	return c, nil
}

// add compares the rows of a table in the source with those in Kalam.
func (c *comparison) add(t *table, want, got result) {
	var columns []column
	for _, col := range t.Columns {
		switch {
		case slices.Contains(got.columns, col.Name):
			columns = append(columns, col)
		case col.Generated:
			c.omitted = append(c.omitted, t.String()+"."+col.Name)
		default:
			c.differences[t.String()] = "Kalam lacks the column " + col.Name
			return
		}
	}
	if len(got.columns) > len(columns) {
		c.differences[t.String()] = fmt.Sprintf("Kalam has the columns %v instead of %v", got.columns, want.columns)
		return
	}
	c.rows += len(want.rows)
	missing, extra := surplus(columns, want.rows, got.rows), surplus(columns, got.rows, want.rows)
	if len(missing)+len(extra) > 0 {
		c.differences[t.String()] = fmt.Sprintf("Kalam lacks %d of %d rows, and has %d others%s",
			len(missing), len(want.rows), len(extra), example(columns, missing, extra))
	}
}

// surplus returns the rows of a that b lacks. Duplicates count.
func surplus(columns []column, a, b []row) (rows []row) {
	counts := map[string]int{}
	for _, r := range b {
		counts[format(columns, r)]++
	}
	for _, r := range a {
		line := format(columns, r)
		counts[line]--
		if counts[line] < 0 {
			rows = append(rows, r)
		}
	}
	return rows
}

// example shows a row that only one side has. If the other side has a row with the same first column,
// it shows only the columns in which the two differ.
func example(columns []column, missing, extra []row) string {
	if len(missing) == 0 {
		return fmt.Sprintf("\n\tKalam:  %.400s", format(columns, extra[0]))
	}
	want := missing[0]
	i := slices.IndexFunc(extra, func(r row) bool { return format(columns[:1], r) == format(columns[:1], want) })
	if i < 0 {
		return fmt.Sprintf("\n\tsource: %.400s", format(columns, want))
	}
	shown := []column{columns[0]}
	for _, c := range columns {
		if cell(c, want) != cell(c, extra[i]) {
			shown = append(shown, c)
		}
	}
	return fmt.Sprintf("\n\tsource: %.400s\n\tKalam:  %.400s", format(shown, want), format(shown, extra[i]))
}

func format(columns []column, r row) string {
	cells := make([]string, len(columns))
	for i, c := range columns {
		cells[i] = c.Name + "=" + cell(c, r)
	}
	return strings.Join(cells, " ")
}

var fraction = regexp.MustCompile(`\.\d+`)

// cell returns a value in a form that is the same on both sides. Kalam prints a plain numeric with
// other trailing zeros.
func cell(c column, r row) string {
	value, ok := r[c.Name]
	if !ok {
		return "NULL"
	}
	if c.Base == "numeric" && c.Modifier < 0 {
		value = fraction.ReplaceAllStringFunc(value, func(digits string) string { return strings.TrimRight(digits, ".0") })
	}
	return strconv.Quote(value)
}
