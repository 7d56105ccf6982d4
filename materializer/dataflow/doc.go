// Package dataflow maintains the result of a query incrementally. A Plan is a tree of operators,
// through which inserted and deleted rows flow as Deltas. All state is in an ordered store.
//
// A Run does a bounded amount of work and can stop after any unit. Its outcome depends only on the
// plan, the store, the deltas and the budget, so all replicas compute the same bytes. See DESIGN.md.
package dataflow
