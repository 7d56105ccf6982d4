package catalog

import (
	"encoding/binary"

	"kalamlog.dev/kalam/internal/recordbatch"
	"kalamlog.dev/kalam/log"
)

// What a Publish mutation asks for: the first byte of its Row.
const (
	PublishBatch   = 1 // + a record batch
	PublishMarker  = 2 // + the control batch that ends a producer's transaction
	PublishForget  = 3 // + time: varint, keys of the topic's state: bytes ...
	PublishDelete  = 4 // + offset: uvarint
	PublishRows    = 5 // + header of the record batch whose rows follow, for a table of SQL
	publishOrigin  = 6 // + an Origin, then a batch, a marker, rows or an outcome
	PublishOutcome = 7 // + a marker, which decides a transaction in a table of SQL
)

// PublishBatch returns the mutation that appends a record batch to a partition of t, a topic. The
// batch must have passed recordbatch.Check and unpack. From now on it belongs to the mutation, which
// stores it in less space if the topic says so. Its outcome has the offset of the first
// record: of the first time for a batch that its producer has sent twice.
func (t *Table) PublishBatch(partition int32, batch []byte) Mutation {
	m := t.PublishMutation(partition, []byte{PublishBatch})
	if m.records = batch; t.Topic.Compresses() {
		m.records = recordbatch.Store(batch)
	}
	return m
}

// PublishMarker returns the mutation that ends a producer's transaction in a partition, with a
// recordbatch.Marker. The records of one that commits become rows, in as many steps as a large one
// takes: it is to be repeated until its outcome is Done.
func (t *Table) PublishMarker(partition int32, marker []byte) Mutation {
	return t.PublishMutation(partition, append([]byte{PublishMarker}, marker...))
}

// PublishDelete returns the mutation that takes the records before an offset from the consumers of a
// partition. They stay rows.
func (t *Table) PublishDelete(partition int32, before log.Offset) Mutation {
	return t.PublishMutation(partition, binary.AppendUvarint([]byte{PublishDelete}, uint64(before)))
}

// RowsSent returns the mutation to put before the rows that an idempotent producer has sent for a
// partition of t in a record batch. The rows need not lie in that partition.
func (t *Table) RowsSent(partition int32, batch []byte) Mutation {
	return t.PublishMutation(partition, append([]byte{PublishRows}, batch[:recordbatch.HeaderSize]...))
}

// PublishOutcome returns the mutation that decides a transaction in t, a table of SQL, with a
// recordbatch.Marker. It belongs in one batch with all rows of a transaction that commits. Only the
// first outcome is applied: a later one refuses its batch with CommittedBefore or AbortedBefore.
func (t *Table) PublishOutcome(marker []byte, transaction uint64) Mutation {
	m := t.PublishMutation(0, append([]byte{PublishOutcome}, marker...))
	return m.WithOrigin(Origin{Transaction: transaction})
}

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
		_, row, _ := CutOrigin(m.Row) // apply reports damage
		if len(row) > 1 && (row[0] == PublishBatch || row[0] == PublishMarker) {
			end := len(payload) - len(r.d.Src) // nothing of the mutation follows its row
			all = append(all, log.Packed{Partition: m.Partition, From: end - len(row) + 1, To: end})
		}
	}
	return all
}
