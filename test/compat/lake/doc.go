// Package lake tests the Iceberg catalog of the kalam binary with real readers. Each reader must
// return the rows of SELECT ... AS OF POSITION at the position that the snapshot names.
//
// `make lake-readers` installs PyIceberg and DuckDB, which run by default. `make lake-compat` adds
// Polars, ClickHouse and Spark. The tests download nothing. The interruption of each step of a
// publication is tested in package flusher.
package lake
