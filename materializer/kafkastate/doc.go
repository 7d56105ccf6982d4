// Package kafkastate applies Publish mutations. It appends record batches to topics, and maintains the
// state of Kafka's idempotent producers and transactions for each partition of a topic or SQL table.
//
// The state is part of the replicated state, so duplicate detection and fencing survive restarts and
// leader changes. New returns the plugin that writes the state, and a Reader reads it.
// materializer/FORMAT.md describes the keys and values.
package kafkastate
