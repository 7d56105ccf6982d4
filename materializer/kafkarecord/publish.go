// Package kafkarecord converts between Kafka's records and the rows of a topic's table, and builds the
// Publish mutations that package kafkastate applies.
package kafkarecord

import (
	"encoding/binary"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// PublishBatch returns the mutation that appends a record batch to a partition of the topic t. The
// batch must have passed recordbatch.Check and must be unpackable. The mutation takes ownership of
// it, and compresses it if the topic requires that. The outcome has the offset of the first record;
// for a duplicate, this is the offset of the original.
func PublishBatch(t *catalog.Table, partition int32, batch []byte) mutation.Mutation {
	m := PublishMutation(t, partition, []byte{mutation.PublishBatch})
	m.Records = batch
	if t.Topic.Compresses() {
		m.Records = recordbatch.Store(batch)
	}
	return m
}

// PublishMarker returns the mutation that ends a producer's transaction in a partition with a
// recordbatch.Marker. The records of a committed transaction become rows. A large transaction takes
// several steps, so the mutation must be repeated until its outcome is Done.
func PublishMarker(t *catalog.Table, partition int32, marker []byte) mutation.Mutation {
	return PublishMutation(t, partition, append([]byte{mutation.PublishMarker}, marker...))
}

// PublishDelete returns the mutation that hides the records before an offset from the consumers of
// a partition. They remain visible as rows.
func PublishDelete(t *catalog.Table, partition int32, before log.Offset) mutation.Mutation {
	return PublishMutation(t, partition, binary.AppendUvarint([]byte{mutation.PublishDelete}, uint64(before)))
}

// RowsSent returns the mutation that must precede the rows that an idempotent producer has sent in
// a record batch for a partition of t. The rows need not belong to that partition.
func RowsSent(t *catalog.Table, partition int32, batch []byte) mutation.Mutation {
	return PublishMutation(t, partition, append([]byte{mutation.PublishRows}, batch[:recordbatch.HeaderSize]...))
}

// PublishOutcome returns the mutation that decides a transaction in the SQL table t with a
// recordbatch.Marker. For a commit, it must be in the same batch as all rows of the transaction.
// Only the first outcome is applied; a later one rejects its batch with kafkastate.CommittedBefore
// or kafkastate.AbortedBefore.
func PublishOutcome(t *catalog.Table, marker []byte, transaction uint64) mutation.Mutation {
	m := PublishMutation(t, 0, append([]byte{mutation.PublishOutcome}, marker...))
	return m.WithOrigin(mutation.Origin{Transaction: transaction})
}

// PublishMutation returns a Publish mutation for a partition of t. The first byte of row is its
// kind.
func PublishMutation(t *catalog.Table, partition int32, row []byte) mutation.Mutation {
	return mutation.Mutation{Op: mutation.Publish, Partition: t.BatchPartition(partition), Schema: 1, Version: mutation.AnyVersion, Row: row}
}
