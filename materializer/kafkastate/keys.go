package kafkastate

import (
	"encoding/binary"

	"kalamlog.dev/kalam/log"
)

// The first bytes of the keys in a table's producer state.
const (
	topicProducer  = 'p' // + partition (2), producer (8)
	topicHeld      = 'h' // + partition (2), producer (8), number (4): a batch of an open transaction
	topicOpen      = 'o' // + partition (2), first offset (8): an open transaction
	topicAborted   = 'a' // + partition (2), offset of the marker (8): an aborted transaction
	topicCommitted = 'c' // the same for a committed transaction
	topicDeleted   = 'd' // + partition (2), 0 (8): the first offset that was not deleted
)

func producerKey(p log.PartitionID, id int64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16([]byte{topicProducer}, uint16(p)), uint64(id))
}

func heldKey(p log.PartitionID, id int64, n uint32) []byte {
	key := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16([]byte{topicHeld}, uint16(p)), uint64(id))
	return binary.BigEndian.AppendUint32(key, n)
}

func openKey(p log.PartitionID, first log.Offset) []byte { return offsetKey(topicOpen, p, first) }

func endedKey(p log.PartitionID, marker log.Offset, commit bool) []byte {
	if commit {
		return offsetKey(topicCommitted, p, marker)
	}
	return offsetKey(topicAborted, p, marker)
}

func offsetKey(kind byte, p log.PartitionID, o log.Offset) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16([]byte{kind}, uint16(p)), uint64(o))
}

// Bound identifies one of the offsets that limit what consumers read from a partition. Its kind is
// the first byte of the keys that store it: topicDeleted or topicOpen.
type Bound struct {
	partition log.Partition
	kind      byte
}

// DeletedBound identifies the offset that Reader.Deleted returns.
func DeletedBound(p log.Partition) Bound { return Bound{p, topicDeleted} }

// OpenBound identifies the offset that Reader.FirstOpen returns.
func OpenBound(p log.Partition) Bound { return Bound{p, topicOpen} }

// Partition returns the partition of the offset.
func (b Bound) Partition() log.Partition { return b.partition }
