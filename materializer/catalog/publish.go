package catalog

import (
	"encoding/binary"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// PublishBatch returns the mutation that appends a record batch to a partition of the topic t. The
// batch must have passed recordbatch.Check and must be unpackable. The mutation takes ownership of
// it, and compresses it if the topic requires that. The outcome has the offset of the first record;
// for a duplicate, this is the offset of the original.
func (t *Table) PublishBatch(partition int32, batch []byte) mutation.Mutation {
	m := t.PublishMutation(partition, []byte{mutation.PublishBatch})
	if m.Records = batch; t.Topic.Compresses() {
		m.Records = recordbatch.Store(batch)
	}
	return m
}

// PublishMarker returns the mutation that ends a producer's transaction in a partition with a
// recordbatch.Marker. The records of a committed transaction become rows. A large transaction takes
// several steps, so the mutation must be repeated until its outcome is Done.
func (t *Table) PublishMarker(partition int32, marker []byte) mutation.Mutation {
	return t.PublishMutation(partition, append([]byte{mutation.PublishMarker}, marker...))
}

// PublishDelete returns the mutation that hides the records before an offset from the consumers of
// a partition. They remain visible as rows.
func (t *Table) PublishDelete(partition int32, before log.Offset) mutation.Mutation {
	return t.PublishMutation(partition, binary.AppendUvarint([]byte{mutation.PublishDelete}, uint64(before)))
}

// RowsSent returns the mutation that must precede the rows that an idempotent producer has sent in
// a record batch for a partition of t. The rows need not belong to that partition.
func (t *Table) RowsSent(partition int32, batch []byte) mutation.Mutation {
	return t.PublishMutation(partition, append([]byte{mutation.PublishRows}, batch[:recordbatch.HeaderSize]...))
}

// PublishOutcome returns the mutation that decides a transaction in the SQL table t with a
// recordbatch.Marker. For a commit, it must be in the same batch as all rows of the transaction.
// Only the first outcome is applied; a later one rejects its batch with kafkastate.CommittedBefore
// or kafkastate.AbortedBefore.
func (t *Table) PublishOutcome(marker []byte, transaction uint64) mutation.Mutation {
	m := t.PublishMutation(0, append([]byte{mutation.PublishOutcome}, marker...))
	return m.WithOrigin(mutation.Origin{Transaction: transaction})
}

// PublishMutation returns a Publish mutation for a partition of t. The first byte of row is its
// kind.
func (t *Table) PublishMutation(partition int32, row []byte) mutation.Mutation {
	return mutation.Mutation{Op: mutation.Publish, Partition: t.BatchPartition(partition), Schema: 1, Version: mutation.AnyVersion, Row: row}
}
