package statekey

import (
	"encoding/binary"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/storage"
)

// Meta is the storage partition for data other than rows: the checkpoint, end offsets and
// idempotency keys.
const Meta storage.PartitionName = "meta"

// Rows returns the name of the storage partition for the rows of one partition of a table.
func Rows(t log.TableID, p log.PartitionID) storage.PartitionName {
	return storage.PartitionName("t/" + strconv.FormatUint(uint64(t), 10) + "/" + strconv.FormatUint(uint64(p), 10))
}

// Index returns the name of the storage partition for an index of one partition of a table.
func Index(t log.TableID, ix uint32, p log.PartitionID) storage.PartitionName {
	return storage.PartitionName("x/" + strconv.FormatUint(uint64(t), 10) + "/" + strconv.FormatUint(uint64(ix), 10) + "/" + strconv.FormatUint(uint64(p), 10))
}

// Producers returns the name of the storage partition for the state of a table's Kafka producers.
func Producers(t log.TableID) storage.PartitionName {
	return storage.PartitionName("k/" + strconv.FormatUint(uint64(t), 10))
}

// Feature returns the name of a storage partition in materializer.featurePartitions. n is the
// number of a generation, or 0.
func Feature(t log.TableID, n uint32) storage.PartitionName {
	return storage.PartitionName("v/" + strconv.FormatUint(uint64(t), 10) + "/" + strconv.FormatUint(uint64(n), 10))
}

// Evicted returns the name of the storage partition for the offsets of a table's evicted events.
func Evicted(t log.TableID) storage.PartitionName {
	return storage.PartitionName("e/" + strconv.FormatUint(uint64(t), 10))
}

// Owner returns a partition of the log that is in the same Raft group as a storage partition. ok is false
// for the storage partitions that belong to no table.
func Owner(name storage.PartitionName) (p log.Partition, ok bool) {
	kind, rest, _ := strings.Cut(string(name), "/")
	table, rest, _ := strings.Cut(rest, "/")
	id, err := strconv.ParseUint(table, 10, 32)
	if err != nil || kind == "l" {
		return p, false
	}
	p.Table = log.TableID(id)
	if n, err := strconv.ParseUint(rest, 10, 16); err == nil && kind == "t" {
		p.ID = log.PartitionID(n)
	}
	return p, true
}

// IsGeneration reports whether a partition holds the operator state of a view or a queue.
func IsGeneration(name storage.PartitionName) bool {
	return strings.HasPrefix(string(name), "v/") && !strings.HasSuffix(string(name), "/0")
}

// Key returns the name of the storage partition of a unique constraint or foreign key.
func Key(t log.TableID, key uint32) storage.PartitionName {
	return storage.PartitionName("u/" + strconv.FormatUint(uint64(t), 10) + "/" + strconv.FormatUint(uint64(key), 10))
}

// Staged returns the name of the storage partition for the chunks of a large transaction.
func Staged(began log.Index, id uint64) storage.PartitionName {
	return storage.PartitionName("l/" + strconv.FormatUint(uint64(began), 10) + "/" + strconv.FormatUint(id, 10))
}

// The first bytes of keys in Meta.
const (
	MetaCheckpoint = 'c'
	MetaEnd        = 'e' // + table, partition
	MetaSpans      = 's' // + table: the spans of large transactions
	MetaExtents    = 'n' // + table: the extents of its decimal columns
	MetaLarge      = 'l' // the unfinished large transactions
	MetaReplies    = 'd' // counters of the idempotency keys
	MetaReply      = 'i' // + idempotency key
	MetaReplyOrder = 'o' // + sequence number
	MetaIndex      = 'x' // + table, index, partition: backfill progress
)

// End returns the key in Meta that holds the end offset of p.
func End(p log.Partition) []byte {
	key := binary.BigEndian.AppendUint32([]byte{MetaEnd}, uint32(p.Table))
	return binary.BigEndian.AppendUint16(key, uint16(p.ID))
}
