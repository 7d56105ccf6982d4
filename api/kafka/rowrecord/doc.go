// Package rowrecord converts the records that producers send to a SQL table into mutations. It
// accepts rows in JSON or in a schema registry format, tombstones, and the change envelopes of
// Kalam's own topics and of Debezium.
package rowrecord
