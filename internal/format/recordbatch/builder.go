package recordbatch

import (
	"encoding/binary"
	"math/bits"
)

// Builder encodes batches without compression and without a producer. It writes directly into a
// buffer that the caller owns and that may hold several batches, and it allocates only if that
// buffer must grow. The zero value is ready to use.
//
//	record: length varint · attributes i8 · timestamp delta varlong · offset delta varint ·
//	        key bytes · value bytes · header count varint · (key bytes · value bytes)*
type Builder struct {
	start int   // position of the current batch in the buffer
	count int   // number of records in the current batch
	first int64 // timestamp of its first record
}

// Empty reports whether the next record starts a new batch.
func (b *Builder) Empty() bool { return b.count == 0 }

// Size returns the length in bytes of the current batch in buf. The batch must not be empty.
func (b *Builder) Size(buf []byte) int { return len(buf) - b.start }

// Append adds r to the current batch at the end of buf and returns the extended buffer. The caller
// must not append anything else to buf until it calls Finish. Records get consecutive offsets, so
// r.Delta is ignored.
func (b *Builder) Append(buf []byte, r *Record) []byte {
	if b.Empty() {
		b.start, b.first = len(buf), r.Timestamp
		var header [HeaderSize]byte
		buf = append(buf, header[:]...)
	}
	timeDelta, offsetDelta, headers := r.Timestamp-b.first, int64(b.count), int64(len(r.Headers))
	length := 1 + varintLen(timeDelta) + varintLen(offsetDelta) +
		nullableLen(r.Key) + nullableLen(r.Value) + varintLen(headers)
	for _, h := range r.Headers {
		length += varintLen(int64(len(h.Key))) + len(h.Key) + nullableLen(h.Value)
	}
	buf = append(binary.AppendVarint(buf, int64(length)), 0)
	buf = binary.AppendVarint(binary.AppendVarint(buf, timeDelta), offsetDelta)
	buf = appendNullable(appendNullable(buf, r.Key), r.Value)
	buf = binary.AppendVarint(buf, headers)
	for _, h := range r.Headers {
		buf = append(binary.AppendVarint(buf, int64(len(h.Key))), h.Key...)
		buf = appendNullable(buf, h.Value)
	}
	b.count++
	return buf
}

// Finish fills in the header of the current batch, which must not be empty, and returns the batch
// as a slice of buf. The timestamp type is CreateTime. The base offset and the leader epoch are 0
// until Place sets them.
func (b *Builder) Finish(buf []byte, maxTimestamp int64) []byte {
	be, batch := binary.BigEndian, buf[b.start:]
	be.PutUint32(batch[atLength:], uint32(len(batch)-atEpoch))
	batch[atMagic] = 2
	be.PutUint32(batch[atLastDelta:], uint32(b.count-1))
	be.PutUint64(batch[atFirstTime:], uint64(b.first))
	be.PutUint64(batch[atMaxTime:], uint64(maxTimestamp))
	for i := atProducer; i < atRecords; i++ { // the producer ID, epoch and sequence are -1
		batch[i] = 0xff
	}
	be.PutUint32(batch[atRecords:], uint32(b.count))
	be.PutUint32(batch[atChecksum:], checksum(batch))
	b.count = 0
	return batch
}

// New returns a batch of at least one record, without compression and without a producer.
func New(records []Record) []byte {
	var b Builder
	var buf []byte
	newest := records[0].Timestamp
	for i := range records {
		newest = max(newest, records[i].Timestamp)
		buf = b.Append(buf, &records[i])
	}
	return b.Finish(buf, newest)
}

// varintLen returns the length of v in zigzag encoding.
func varintLen(v int64) int {
	zigzag := uint64(v)<<1 ^ uint64(v>>63)
	return max(1, (bits.Len64(zigzag)+6)/7)
}

func nullableLen(b []byte) int {
	if b == nil {
		return 1
	}
	return varintLen(int64(len(b))) + len(b)
}

func appendNullable(dst, b []byte) []byte {
	if b == nil {
		return binary.AppendVarint(dst, -1)
	}
	return append(binary.AppendVarint(dst, int64(len(b))), b...)
}
