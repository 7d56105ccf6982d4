// Package kafka serves the Kafka protocol on a dedicated listener. It decodes requests, encodes
// responses, coordinates consumer groups and transactions, and stores committed offsets in
// system.consumer_groups. The contents of a topic are read from the log.
//
// Clients can create their own topics, and every table is also a topic. The topic "schema.table"
// carries the new row of each change (null for a delete), and "schema.table.changes" carries an
// envelope with the old and the new row. Each change is one record, at the offset of the change.
//
// DESIGN.md explains the design and how to add an API key.
package kafka
