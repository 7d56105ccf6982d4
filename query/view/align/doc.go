// Package align lets a reader of a lagging materialized view see each transaction in all its tables or
// in none.
//
// The rows of a view include the changes of its sources up to known moments (matview.History). A table is
// ahead if it shows a transaction whose changes another table lacks. Transactions do not span Raft
// groups, so only moments of the same group are compared.
//
// A query rewinds the tables that are ahead: it hides their later changes, and takes the replaced rows
// from the log. The cost follows these changes, and no writer waits. It never goes back beyond its start.
//
// A view merges its pending transactions, so two lagging views may have no moment in common. A set of live
// queries and a REPEATABLE READ transaction cannot rewind, because they need one position of the log.
// These readers pause the writers until the tables agree.
package align
