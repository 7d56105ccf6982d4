// Package access finds the rows of a table in the state, either by key or by scanning the ranges of
// the primary key or an index that a condition selects.
package access
