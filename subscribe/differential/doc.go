// Package differential has no code, only tests. They check that one SQL text has one meaning: an
// expression, as a user types it, takes every path through Kalam (scans of unflushed and flushed
// rows, key and index reads, INSERT, UPDATE, DELETE, MERGE, CHECK, policies, views and live
// queries), and all results are compared with each other and with a real PostgreSQL. The paths that
// take parameters also get each expression with parameters in place of its constants.
//
// The files of testdata hold the input:
//
//   - grammar.txt generates the random expressions.
//   - cases.txt has fixed expressions. A finding of the random test becomes one of them.
//   - differences.txt names the intended differences from PostgreSQL. docs/sql.md shows those that
//     change an answer.
//
// For a long run with new expressions and rows:
//
//	KALAM_SEED=random KALAM_COUNT=1000 go test ./subscribe/differential
package differential
