// Package kafka serves the Kafka protocol on a dedicated listener. It manages connections,
// authenticates clients, and dispatches each authorized request to one of the packages below it.
//
// Clients can create their own topics, and every table is also a topic. The topic "schema.table"
// carries the new row of each change (null for a delete), and "schema.table.changes" carries an
// envelope with the old and the new row. Each change is one record, at the offset of the change.
//
// DESIGN.md explains the design and how to add an API key.
package kafka
