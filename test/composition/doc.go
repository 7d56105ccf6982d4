// Package composition crosses each change of a table with each kind of definition that depends on it,
// for all types of table, in both dialects, inside and outside a transaction, and in two Raft groups.
//
// testdata/refused.txt records the cells in which the change is refused. Every other cell must work.
// KALAM_BINARY selects another server, and -rewrite records its results.
package composition
