package catalog

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
)

// NextVersion is the version of a proposed event that is appended at the end of its stream. Apply
// replaces it.
const NextVersion = 0

// VersionColumn returns the position of the version in an event table. It is the last key column.
func (t *Table) VersionColumn() int {
	key := t.Schema().Key
	return key[len(key)-1]
}

func (t *Table) validateEvents() error {
	s := t.Schema()
	if len(s.Key) < 2 || s.Columns[t.VersionColumn()].Type.Kind != expr.BigInt {
		return invalid("the primary key of an event table consists of the stream and a BIGINT version").
			WithHint("write stream TEXT, version BIGINT, ..., PRIMARY KEY (stream, version)")
	}
	if c := s.Columns[t.VersionColumn()]; c.Default != nil {
		return invalid("the version column %q cannot have a default", c.Name).WithHint("an event without a version gets the next one")
	}
	if len(t.Options.PartitionBy) > 0 {
		return invalid("an event table is partitioned by its stream").WithHint("remove partition_by")
	}
	return nil
}

// eventVersion returns the value to propose in the version column c.
func eventVersion(c *row.Column, v expr.Value, given bool) (expr.Value, error) {
	if !given || v.IsNull() {
		return expr.IntOf(expr.BigInt, NextVersion), nil
	}
	v, err := assignInput(*c, v)
	if err == nil && v.Int() < 1 {
		err = problem.New(problem.OutOfRange, "column %q is %d, but the versions of a stream begin at 1", c.Name, v.Int()).
			On(problem.Object{Column: c.Name}).WithHint("omit the version to append at the end")
	}
	return v, err
}

// hideStreamVersion removes the current version of a stream from the rejection of an event.
func hideStreamVersion(t *Table, r *Refusal) error {
	p := problem.New(problem.VersionConflict, "the event does not have the next version of its stream in %s", t.QualifiedName())
	return p.Because(&Refusal{Mutation: r.Mutation, Version: problem.NoVersion})
}
