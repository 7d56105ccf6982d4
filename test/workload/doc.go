// Package workload contains only tests. They send the same random queries, writes, schema changes,
// triggers and savepoints to PostgreSQL and to the binary, once for each of Kalam's executors, and
// compare every outcome. Meanwhile, views, materialized views and live queries must keep the rows
// that their queries have in PostgreSQL.
//
// A failure prints the statements that have led to it. To run more rounds with new statements:
//
//	KALAM_BINARY=$PWD/bin/kalam KALAM_SEED=random KALAM_COUNT=100 go test ./test/workload
package workload
