package statekey

import (
	"encoding/binary"
	"strconv"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/storage"
)

// Meta holds what is not a row: the checkpoint, end offsets and the memory of idempotency
// keys.
const Meta storage.PartitionName = "meta"

// Rows names the storage partition that holds the rows of one partition of a table.
func Rows(t log.TableID, p log.PartitionID) storage.PartitionName {
	return storage.PartitionName("t/" + strconv.FormatUint(uint64(t), 10) + "/" + strconv.FormatUint(uint64(p), 10))
}

// Index names the storage partition that holds an index of one partition of a table.
func Index(t log.TableID, ix uint32, p log.PartitionID) storage.PartitionName {
	return storage.PartitionName("x/" + strconv.FormatUint(uint64(t), 10) + "/" + strconv.FormatUint(uint64(ix), 10) + "/" + strconv.FormatUint(uint64(p), 10))
}

// Producers names the storage partition that keeps what is known of a topic's producers.
func Producers(t log.TableID) storage.PartitionName {
	return storage.PartitionName("k/" + strconv.FormatUint(uint64(t), 10))
}

// The first bytes of keys in Meta.
const (
	MetaCheckpoint = 'c'
	MetaEnd        = 'e' // + table, partition
	MetaReplies    = 'd' // bounds of the idempotency memory
	MetaReply      = 'i' // + idempotency key
	MetaReplyOrder = 'o' // + sequence number
	MetaIndex      = 'x' // + table, index, partition: how far the index is built
)

func End(p log.Partition) []byte {
	key := binary.BigEndian.AppendUint32([]byte{MetaEnd}, uint32(p.Table))
	return binary.BigEndian.AppendUint16(key, uint16(p.ID))
}
