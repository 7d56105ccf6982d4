// Package predicate derives from a condition the column values and keys that a matching row can have.
// Reads from the state, writes and data file pruning all use it.
package predicate
