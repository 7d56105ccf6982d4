package catalog

import (
	"encoding/binary"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/log"
)

// The first byte of the Row of a Publish mutation is its kind.
const (
	PublishBatch   = 1 // + a record batch
	PublishMarker  = 2 // + the control batch that ends a producer's transaction
	PublishForget  = 3 // + time: varint, keys of the topic's state: bytes ...
	PublishDelete  = 4 // + offset: uvarint
	PublishRows    = 5 // + header of the record batch whose rows follow, for a SQL table
	publishOrigin  = 6 // + an Origin, then a batch, a marker, rows or an outcome
	PublishOutcome = 7 // + a marker, which decides a transaction in a SQL table
)

// PublishBatch returns the mutation that appends a record batch to a partition of the topic t. The
// batch must have passed recordbatch.Check and must be unpackable. The mutation takes ownership of
// it, and compresses it if the topic requires that. The outcome has the offset of the first record;
// for a duplicate, this is the offset of the original.
func (t *Table) PublishBatch(partition int32, batch []byte) Mutation {
	m := t.PublishMutation(partition, []byte{PublishBatch})
	if m.records = batch; t.Topic.Compresses() {
		m.records = recordbatch.Store(batch)
	}
	return m
}

// PublishMarker returns the mutation that ends a producer's transaction in a partition with a
// recordbatch.Marker. The records of a committed transaction become rows. A large transaction takes
// several steps, so the mutation must be repeated until its outcome is Done.
func (t *Table) PublishMarker(partition int32, marker []byte) Mutation {
	return t.PublishMutation(partition, append([]byte{PublishMarker}, marker...))
}

// PublishDelete returns the mutation that hides the records before an offset from the consumers of
// a partition. They remain visible as rows.
func (t *Table) PublishDelete(partition int32, before log.Offset) Mutation {
	return t.PublishMutation(partition, binary.AppendUvarint([]byte{PublishDelete}, uint64(before)))
}

// RowsSent returns the mutation that must precede the rows that an idempotent producer has sent in
// a record batch for a partition of t. The rows need not belong to that partition.
func (t *Table) RowsSent(partition int32, batch []byte) Mutation {
	return t.PublishMutation(partition, append([]byte{PublishRows}, batch[:recordbatch.HeaderSize]...))
}

// PublishOutcome returns the mutation that decides a transaction in the SQL table t with a
// recordbatch.Marker. For a commit, it must be in the same batch as all rows of the transaction.
// Only the first outcome is applied; a later one rejects its batch with kafkastate.CommittedBefore
// or kafkastate.AbortedBefore.
func (t *Table) PublishOutcome(marker []byte, transaction uint64) Mutation {
	m := t.PublishMutation(0, append([]byte{PublishOutcome}, marker...))
	return m.WithOrigin(Origin{Transaction: transaction})
}

// PublishMutation returns a Publish mutation for a partition of t. The first byte of row is its
// kind.
func (t *Table) PublishMutation(partition int32, row []byte) Mutation {
	return Mutation{Op: Publish, Partition: t.BatchPartition(partition), Schema: 1, Version: AnyVersion, Row: row}
}

// PackedBatches returns the locations of the record batches and markers in an encoded Batch. It
// returns nil unless all mutations are Publish mutations.
func PackedBatches(payload []byte) (all []log.Packed) {
	var r BatchReader
	if r.Reset(payload) != nil {
		return nil
	}
	for r.Remaining > 0 {
		m, err := r.Next()
		if err != nil || m.Op != Publish {
			return nil
		}
		_, row, _ := CutOrigin(m.Row) // apply reports corruption
		if len(row) > 1 && (row[0] == PublishBatch || row[0] == PublishMarker) {
			end := len(payload) - len(r.d.Src) // the row is the last field of the mutation
			all = append(all, log.Packed{Partition: m.Partition, From: end - len(row) + 1, To: end})
		}
	}
	return all
}
