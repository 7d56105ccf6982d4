// Package catalog defines tables, views, indexes, topics, roles and privileges, and the mutations
// that change them and their rows.
//
// A Catalog and its Tables are immutable and safe for concurrent use. The catalog is stored in system
// tables, so DDL is an ordinary write: methods such as CreateTable and Grant return Mutations, which
// the caller proposes as one Batch. The materializer passes each resulting change to Catalog.Apply,
// which returns the next catalog or rejects the change if the result would be inconsistent. At
// startup, a Loader rebuilds the catalog from the stored rows.
//
// A Drafter converts a user's values to mutations. EncodeBatch and BatchReader implement the format
// in which batches are stored in the Raft log (see materializer/FORMAT.md).
//
// The package performs no I/O. Errors that are caused by a user are of type *problem.Error.
package catalog
