// Package materializer folds the log into tables. It defines table schemas, rows and keys, turns
// each mutation into a Change (old row, new row) at apply, and stores the current rows in a storage
// backend whose checkpoint is atomic with the applied Raft index.
//
// Writers build Mutations (Table.RowMutation, Table.KeyMutation, and the methods of Catalog for
// DDL) and submit them as a Batch through a Writer. Readers take a View, which has the rows, the
// catalog and the end offsets at one position. The log drives the processing in between through
// log.Fold.
//
// A batch is applied or rejected atomically. Each mutation sees the effects of all earlier batches
// and of the earlier mutations in its own batch. An Upsert or a Patch that leaves its row unchanged
// still counts as a change: it advances the row's version and is visible to readers of the log.
//
// FORMAT.md describes the stored formats, and DESIGN.md explains the design.
package materializer
