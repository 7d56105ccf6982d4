// Package references extracts from DuckDB's syntax tree what a query references: tables, columns,
// stars and the conditions on them. It rejects constructs that no caller may use.
package references
