// Package indexing maintains secondary indexes during apply. It updates the entries of changed rows in
// the same backend batch as the rows, backfills ranges of older rows, and creates and drops the storage
// partitions of indexes. Package catalog defines indexes and the encoding of their entries.
package indexing
