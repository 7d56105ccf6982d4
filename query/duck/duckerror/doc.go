// Package duckerror translates DuckDB's errors into Kalam's error messages and codes.
package duckerror
