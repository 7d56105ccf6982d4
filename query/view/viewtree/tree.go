// Package viewtree describes the operators of a materialized view or a queue for EXPLAIN.
package viewtree

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/matview"
)

// Output receives the lines of a tree.
type Output interface {
	Add(name, format string, args ...any)
}

// line describes one operator. Its name is indented by its depth.
type line struct {
	name    string
	details []string // empty ones are omitted
}

// tree describes one generation.
type tree struct {
	plan     dataflow.Plan
	program  *dataflow.Program
	inputs   []matview.Input
	progress *dataflow.Progress
	number   int // of the last visited operator
}

// Explain describes the operators of g, each above its inputs. progress is zero if g has not started.
func Explain(g *catalog.Generation, inputs []matview.Input, progress *dataflow.Progress, out Output) (err error) {
	if g.Refresh == catalog.ManualRefresh {
		out.Add("refresh", "the query runs at each REFRESH MATERIALIZED VIEW")
		return nil
	}
	if g.Plan == nil {
		out.Add("refresh", "the query runs every %s", time.Duration(g.Refresh))
		return nil
	}
	if slices.ContainsFunc(inputs, func(in matview.Input) bool { return in.Table == nil }) {
		return problem.New(problem.VersionConflict, "a source was changed at the same time").WithHint("repeat the statement")
	}
	t := &tree{inputs: inputs, progress: progress}
	if t.program, err = dataflow.Compile(g.Plan); err != nil {
		return err
	}
	if err := json.Unmarshal(g.Plan, &t.plan); err != nil {
		return fmt.Errorf("decode plan: %w", err)
	}
	lines, _ := t.visit(t.plan.Root)
	for _, l := range lines {
		out.Add(l.name, "%s", strings.Join(slices.DeleteFunc(l.details, func(s string) bool { return s == "" }), "; "))
	}
	return nil
}

// visit returns the lines of n and its inputs, and the meanings of its columns.
func (t *tree) visit(n *flowplan.Node) (lines []line, known columns) {
	known = columns{}
	for _, in := range n.Inputs {
		below, theirs := t.visit(in)
		maps.Copy(theirs, known) // the first input of a union names its columns
		lines, known = append(lines, below...), theirs
	}
	t.number++
	l := t.describe(n, known)
	if l.name == "" {
		return lines, known
	}
	for _, b := range n.Expires {
		l.details = append(l.details, labeled("freed after", known.instant(b)))
	}
	if entries, counted := t.progress.StateOf(t.number); counted && (entries > 0 || keepsState(n)) {
		l.details = append(l.details, fmt.Sprint("state entries: ", entries))
	}
	for i := range lines {
		lines[i].name = "  " + lines[i].name
	}
	return slices.Insert(lines, 0, l), known
}

// source describes a table, and how a join finds its rows. Further references to it are numbered.
func (t *tree) source(n *flowplan.Node, known columns) line {
	in, suffix, references := &t.inputs[n.Source], "", 0
	for _, other := range t.inputs[:n.Source+1] {
		if other.Table == in.Table {
			references++
		}
	}
	if references > 1 {
		suffix = fmt.Sprint("#", references)
	}
	for i, f := range n.Fields {
		known[f.Name] = sqlquote.IfNeeded(in.Table.Name) + suffix + "." + sqlquote.IfNeeded(in.ColumnName(i))
	}
	table, path := in.Table.QualifiedName()+suffix, in.PathName(t.program)
	switch {
	case path == "":
		return line{"source", []string{table}}
	case t.progress.Copies(t.number):
		return line{"source", []string{table, "a rebuild would use " + path}}
	}
	return line{"lookup", []string{table + " by " + path}}
}
