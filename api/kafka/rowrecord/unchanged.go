package rowrecord

import (
	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

const unchangedHint = "set REPLICA IDENTITY FULL on the source table, so that Debezium sends unchanged values; " +
	"the table option dead_letters sets aside the records that it has already captured"

// write drafts the new row of a change. If the row has Debezium's placeholder for unchanged values,
// the mutation is a Patch of the other columns.
func (d *Drafter) write(c change) (m mutation.Mutation, err error) {
	appends := d.table.Kind == catalog.Stream || d.table.Kind == catalog.Events
	if c.update && !appends && d.table.HasHiddenKey() && membersOf(c.row)[catalog.KeyColumn] == nil {
		return m, problem.New(problem.InvalidValue, "the record updates a row, but %s was created without a primary key", d.table.QualifiedName()).
			WithHint("declare the key in CREATE TABLE, or use a stream to collect all versions")
	}
	d.put.Keep = nil
	if !c.complete {
		if c.row, d.put.Keep, err = connect.CutPlaceholders(d.schema, c.row); err != nil {
			return m, err
		}
	}
	for _, i := range d.put.Keep {
		if appends || d.table.HasHiddenKey() || d.schema.IsKey(i) {
			return m, problem.New(problem.InvalidValue, "column %q has Debezium's placeholder for an unchanged value, but the record identifies no stored row",
				d.schema.Columns[i].Name).WithHint(unchangedHint)
		}
	}
	m, _, err = d.put.Draft(c.row)
	if c.update && m.Op == mutation.Patch && !d.table.Options.DeadLetters {
		m.Miss = mutation.Skip // a restarted connector repeats the updates of rows that were deleted later
	}
	return m, err
}

// Explain returns the reason to report for a record whose mutation m was refused with p.
func Explain(m *mutation.Mutation, p *problem.Error) *problem.Error {
	if m.Op != mutation.Patch || p.Code != problem.KeyNotFound {
		return p
	}
	return problem.New(p.Code, "the record has Debezium's placeholder for an unchanged value, but %s", p.Message).WithHint(unchangedHint)
}
