// Package kafka serves the Kafka protocol on a dedicated listener. It decodes and authorizes
// requests and encodes responses. The contents of a topic are read from the log. Package coordinator
// manages consumer groups and their offsets, and package txn manages transactions.
//
// Clients can create their own topics, and every table is also a topic. The topic "schema.table"
// carries the new row of each change (null for a delete), and "schema.table.changes" carries an
// envelope with the old and the new row. Each change is one record, at the offset of the change.
//
// DESIGN.md explains the design and how to add an API key.
package kafka
