// Package result incrementally maintains the result of a query with aggregates or ORDER BY as rows
// are added to and removed from its table, and reports the differences. The package never reads the
// table itself, so a min or the rows up to a LIMIT may require values that it does not hold. It
// then fails with ErrRebuild, and the caller must add the rows of the table again.
package result
