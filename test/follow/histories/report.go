package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
)

// report prints findings as they occur, and sums them up.
type report struct {
	out io.Writer
	at  string // the last migration that was applied

	migrations, tables, rows, copies int

	stops       map[string]string // the last finding of each table
	differences map[string]string
	late        map[string]string // differences that disappeared while the source was idle
	omitted     map[string]bool   // generated columns
}

func newReport(out io.Writer) *report {
	return &report{
		out: out, omitted: map[string]bool{},
		stops: map[string]string{}, differences: map[string]string{}, late: map[string]string{},
	}
}

func (r *report) printf(format string, args ...any) {
	fmt.Fprintf(r.out, "%d %s: %s\n", r.migrations, r.at, fmt.Sprintf(format, args...))
}

// note adds findings to those of their kind, and prints the new ones.
func (r *report) note(kind string, known, found map[string]string) {
	for _, table := range slices.Sorted(maps.Keys(found)) {
		if known[table] != found[table] {
			r.printf("%s %s: %s", kind, table, found[table])
		}
		known[table] = found[table]
	}
}

func (r *report) add(c comparison) {
	r.rows += c.rows
	r.note("STOP", r.stops, c.stops)
	r.note("DIFFERENCE", r.differences, c.differences)
	for _, column := range c.omitted {
		r.omitted[column] = true
	}
}

// knows reports whether all tables that differ have differed before.
func (r *report) knows(c comparison) bool {
	for table := range c.differences {
		if r.differences[table] == "" {
			return false
		}
	}
	return true
}

func (r *report) passed() bool { return len(r.stops)+len(r.differences)+len(r.late) == 0 }

func (r *report) summarize() {
	if len(r.omitted) > 0 {
		fmt.Fprintln(r.out, "omitted generated columns:", slices.Sorted(maps.Keys(r.omitted)))
	}
	fmt.Fprintf(r.out, "%d migrations, %d tables, %d rows compared, %d copies, %d stops, %d differences, %d late\n",
		r.migrations, r.tables, r.rows, r.copies, len(r.stops), len(r.differences), len(r.late))
}
