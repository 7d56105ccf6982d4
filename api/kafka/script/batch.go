package script

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/system/clock"
)

// Batch describes the record batch of a Produce request.
type Batch struct {
	Values        [][]byte // one record each
	Keys          [][]byte // default: null
	Timestamps    []int64  // in milliseconds; default: the current time
	ProducerID    int64    // default: none
	ProducerEpoch int16
	FirstSequence int32
	Transactional bool
}

// Default sets the defaults, as the types of kmsg do.
func (b *Batch) Default() { b.ProducerID = -1 }

// Positions in an encoded batch, and the attribute of a transactional one.
const (
	lengthAt, epochAt   = 8, 12
	crcAt, attributesAt = 17, 21
	transactional       = 0x10
)

// encode does not use Kalam's own encoder, so that a mistake there cannot cancel out.
func (b *Batch) encode() []byte {
	for now := (clock.System{}).Now().UnixMilli(); len(b.Timestamps) < max(1, len(b.Values)); {
		b.Timestamps = append(b.Timestamps, now)
	}
	batch := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2,
		NumRecords: int32(len(b.Values)), LastOffsetDelta: int32(len(b.Values) - 1),
		FirstTimestamp: b.Timestamps[0], MaxTimestamp: slices.Max(b.Timestamps),
		ProducerID: b.ProducerID, ProducerEpoch: b.ProducerEpoch, FirstSequence: b.FirstSequence,
	}
	if b.ProducerID < 0 {
		batch.ProducerEpoch, batch.FirstSequence = -1, -1
	}
	if b.Transactional {
		batch.Attributes = transactional
	}
	for i, value := range b.Values {
		r := kmsg.Record{
			OffsetDelta: int32(i), TimestampDelta64: b.Timestamps[i] - b.Timestamps[0], Value: value,
		}
		if i < len(b.Keys) {
			r.Key = b.Keys[i]
		}
		r.Length = int32(len(r.AppendTo(nil)) - 1) // a length of 0 takes one byte
		batch.Records = r.AppendTo(batch.Records)
	}
	raw := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[lengthAt:], uint32(len(raw)-epochAt))
	crc := crc32.Checksum(raw[attributesAt:], crc32.MakeTable(crc32.Castagnoli))
	binary.BigEndian.PutUint32(raw[crcAt:], crc)
	return raw
}
