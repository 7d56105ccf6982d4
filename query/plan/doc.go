// Package plan defines the typed tree of a query. Package bind builds it, and package exec runs it.
//
// Every value has a Column that is unique in the query: the columns of tables, computed values,
// parameters and the results of subqueries. An operator can read the columns of its inputs and of the
// queries around it, so a lateral join or a correlated subquery needs no operator of its own.
//
// A plan is immutable once it is bound, and is never stored.
package plan
