package write

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/query/parse"
)

// checkProposed tests the row of an INSERT with ON CONFLICT against the checks of its table, including a
// NOT NULL that was added later. Apply tests only the rows that it stores, but PostgreSQL also refuses a
// row that then conflicts. Kalam's dialect has always accepted such a row.
func (in *inserter) checkProposed(insert mutation.Mutation) error {
	if !in.Translated || in.OnConflict == parse.ConflictError || len(in.table.Checks) == 0 {
		return nil
	}
	r, err := in.table.DecodeRow(insert.Row)
	if err != nil {
		return err
	}
	for i, c := range in.table.Checks {
		if c.Guard != nil { // it belongs to a running migration
			continue
		}
		program := in.checks[i].Load()
		if program == nil {
			n, err := c.Node()
			if err != nil {
				return err
			}
			if program, err = expr.CompileStored(n, in.table.Fields()); err != nil {
				return err
			}
			in.checks[i].Store(program)
		}
		v, err := program.Eval(&r)
		if err != nil {
			return err
		}
		if v.Kind() == datum.Bool && !v.Bool() {
			return rejection.CheckViolation(c, in.table, r.Values())
		}
	}
	return nil
}
