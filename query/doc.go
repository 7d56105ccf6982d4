// Package query executes SQL. It splits a request into statements and dispatches each to the
// package for its kind. Definitions change the catalog, and writes go to the log. Each query reads
// at one position, either from the state or with DuckDB over the data files and the unflushed
// changes.
package query
