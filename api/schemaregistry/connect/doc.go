// Package connect converts the conventions of Kafka Connect and Debezium to the JSON form of rows:
// logical types, change envelopes, and the placeholder for values that an update did not change. It
// works on JSON text, so that all payload formats share the same rules.
package connect
