// Package duck runs the embedded DuckDB, an in-memory database that can read the Parquet files in
// the data directory and no other files. Its connections stream results as values of package expr.
// Each table that has been queried has a mirror in DuckDB: a view that combines the table's Parquet
// files with the unflushed changes in the log.
package duck
