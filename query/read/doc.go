// Package read executes queries. Each query sees the tables as of one log position. A query is
// served from the state if the state has the rows and can find them by key, range or index.
// Otherwise, DuckDB executes it over the Parquet files and the unflushed changes. The file
// select.go contains the steps from query text to result rows.
package read
