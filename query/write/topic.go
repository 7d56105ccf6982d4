package write

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
)

var errTopicSize = problem.New(problem.NotAtomic, "too many records to be appended to a topic all or nothing; nothing was changed").
	WithHint(`split the statement, or let it take steps with "atomic": false or COPY ... WITH (ATOMIC false)`)

// checkTopic returns an error if the records of an INSERT cannot be written as the statement says.
func (in *inserter) checkTopic() error {
	name := in.table.QualifiedName()
	switch {
	case len(in.Returning) > 0:
		return problem.New(problem.Unsupported, "%s is a topic: RETURNING is not possible", name).At(in.Table.Position)
	case in.Transaction != nil:
		return problem.New(problem.Unsupported, "%s is a topic: it cannot be written between BEGIN and COMMIT", name).
			WithHint("one INSERT appends all of its records or none").At(in.Table.Position)
	case !authorize.For(in.Catalog(in.Materializer), in.Caller).ShowsAllRows(in.table):
		return problem.New(problem.Forbidden, "row policies of %s are about you, and records are not checked against them", name).At(in.Table.Position)
	}
	return nil
}

// endRecords adds the records that were drafted for a topic to the batch.
func (in *inserter) endRecords() {
	if in.records == nil {
		return
	}
	in.batch.records += in.records.Rows()
	in.batch.Mutations = append(in.batch.Mutations, in.records.Mutations()...)
}
