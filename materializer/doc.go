// Package materializer applies the log to tables. It turns each mutation into a row.Change (old row,
// new row), and stores the current rows in a storage backend whose checkpoint is atomic with the
// applied Raft index. Package row defines schemas, rows and keys, and package catalog defines tables
// and mutations. Features such as indexes take part in apply through package apply.
//
// Writers build mutations with packages drafting and ddl, and submit them as a batch through a Writer.
// Readers take a View, which has the rows, the catalog and the end offsets at one position. The log
// drives the processing in between through log.Fold.
//
// A batch is applied or rejected atomically. Each mutation sees the effects of all earlier batches
// and of the earlier mutations in its own batch. An Upsert or a Patch that leaves its row unchanged
// still counts as a change: it advances the row's version and is visible to readers of the log.
//
// FORMAT.md describes the stored formats, and DESIGN.md explains the design.
package materializer
