// Package pgeval implements the scalar functions of PostgreSQL that Kalam's dialect lacks, or defines
// differently. Importing it registers them with package expr, which also offers them to DuckDB. Their
// names begin with pg_, and query/postgres/pgfunc generates the calls.
//
// Replicas evaluate stored expressions again, so a released function must keep its results and prices.
package pgeval
