// Package wording translates DuckDB's errors into Kalam's error messages and codes.
package wording
