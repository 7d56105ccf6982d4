// Package differential contains only tests. They check that a SQL expression has the same meaning
// everywhere. Each expression, written as a user would type it, runs through every execution path
// in Kalam: scans of unflushed and flushed rows, key and index reads, INSERT, UPDATE, DELETE,
// MERGE, CHECK, policies, views and live queries. The results are compared with each other and with
// a real PostgreSQL server. Paths that accept parameters also run each expression with parameters
// in place of its constants.
//
// The input files are in testdata:
//
//   - grammar.txt generates the random expressions.
//   - cases.txt lists fixed expressions. Each failure that the random test finds is added here.
//   - differences.txt lists the intended differences from PostgreSQL. docs/reference/sql/dialect-differences.md shows those that
//     change a result.
//   - dialect.txt lists statements for PostgreSQL's dialect, which is tested through the protocol. Its
//     only intended differences are those in docs/reference/sql/postgres-dialect.md.
//
// To run a long test with new expressions and rows:
//
//	KALAM_SEED=random KALAM_COUNT=1000 go test ./test/differential
package differential
