package kafka

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
	"slices"

	"kalamlog.dev/kalam/log"
)

// batchBuilder makes record batches of the protocol's format 2, uncompressed:
//
//	base offset i64 · length i32 · leader epoch i32 · magic i8 = 2 · CRC-32C u32 of all that follows · attributes i16 · last offset delta i32 ·
//	first timestamp i64 · max timestamp i64 · producer id i64 · producer epoch i16 · base sequence i32 · records i32 · record*
//
//	record: length varint · attributes i8 · timestamp delta varlong · offset delta varint · key bytes · value bytes · headers varint = 0
//
// Timestamps are milliseconds. They are labelled CreateTime: under the label LogAppendTime
// consumers take the batch's newest timestamp for every record in it, and what a record's timestamp
// is would depend on where a fetch began.
type batchBuilder struct {
	lentBuffer
	shared          *sharedBatches // told of each batch
	next            log.Offset     // behind the last record
	count           uint32         // records of the last batch, 0 once it is sealed
	key             batchKey       // of that batch; set before its first record is added
	start           int            // of that batch in buf
	firstTS, lastTS int64          // of its records
}

// A batch ends at each offset that is a multiple of batchOffsets, so that consumers who began at
// different places soon get the same ones, and when it has batchBytes.
const (
	batchOffsets = 512
	batchBytes   = 64 << 10
)

// Places in a batch.
const (
	batchLength     = 8
	batchEpoch      = 12
	batchMagic      = 16
	batchCRC        = 17
	batchAttributes = 21
	batchLastDelta  = 23
	batchFirstTS    = 27
	batchMaxTS      = 35
	batchProducer   = 43
	batchRecords    = 57
	batchHeader     = 61
)

// recordOverhead bounds what a record takes besides key and value.
const recordOverhead = 40

// newBatches begins batches at an offset.
func newBatches(from log.Offset, shared *sharedBatches) *batchBuilder {
	return &batchBuilder{next: from, shared: shared}
}

// sealed reports whether the next record begins a batch.
func (b *batchBuilder) sealed() bool { return b.count == 0 }

// size is the bytes of the batches so far, 0 without records.
func (b *batchBuilder) size() int { return len(b.buf) }

// ahead is the offset behind the last record.
func (b *batchBuilder) ahead() log.Offset { return b.next }

// reserve makes room for about n more bytes.
func (b *batchBuilder) reserve(n int) {
	if len(b.buf)+n > frameChunk {
		b.borrow()
	}
	b.buf = slices.Grow(b.buf, n+batchHeader)
}

// add appends a record at the next offset. Nil keys and values are null.
func (b *batchBuilder) add(millis int64, key, value []byte) {
	if b.sealed() {
		b.start = len(b.buf)
		b.buf = append(b.buf, make([]byte, batchHeader)...)
		b.firstTS = millis
	}
	tsDelta, offsetDelta := millis-b.firstTS, int64(b.count)
	length := 1 + varintLen(tsDelta) + varintLen(offsetDelta) + bytesLen(key) + bytesLen(value) + 1
	buf := append(binary.AppendVarint(b.buf, int64(length)), 0)
	buf = binary.AppendVarint(binary.AppendVarint(buf, tsDelta), offsetDelta)
	b.buf = append(appendVarBytes(appendVarBytes(buf, key), value), 0)
	b.count++
	b.next++
	b.lastTS = millis
	if len(b.buf)-b.start >= batchBytes || b.next%batchOffsets == 0 {
		b.seal()
	}
}

// addWhole appends a batch that begins at the next offset, and ends before next. The last one is sealed.
func (b *batchBuilder) addWhole(batch []byte, next log.Offset) {
	b.reserve(len(batch))
	b.buf, b.next = append(b.buf, batch...), next
}

// seal fills in the header of the last batch.
func (b *batchBuilder) seal() {
	be, batch := binary.BigEndian, b.buf[b.start:]
	be.PutUint64(batch, uint64(b.key.base))
	be.PutUint32(batch[batchLength:], uint32(len(batch)-batchEpoch))
	be.PutUint32(batch[batchEpoch:], uint32(b.key.epoch))
	batch[batchMagic] = 2
	be.PutUint16(batch[batchAttributes:], 0)
	be.PutUint32(batch[batchLastDelta:], b.count-1)
	be.PutUint64(batch[batchFirstTS:], uint64(b.firstTS))
	be.PutUint64(batch[batchMaxTS:], uint64(b.lastTS)) // the log's timestamps never go back
	for i := batchProducer; i < batchRecords; i++ {    // no producer id, epoch and sequence: all -1
		batch[i] = 0xff
	}
	be.PutUint32(batch[batchRecords:], b.count)
	be.PutUint32(batch[batchCRC:], crc32.Checksum(batch[batchAttributes:], crc32.MakeTable(crc32.Castagnoli)))
	b.count = 0
	b.shared.made(b.key, batch, b.next)
}

// finish returns the batches, empty (never nil: clients refuse null records) without records.
func (b *batchBuilder) finish() []byte {
	if !b.sealed() {
		b.seal()
	}
	if b.buf == nil {
		return []byte{}
	}
	return b.buf
}

// varintLen is the length of v in zigzag form.
func varintLen(v int64) int {
	zigzag := uint64(v)<<1 ^ uint64(v>>63)
	return max(1, (bits.Len64(zigzag)+6)/7)
}

func bytesLen(b []byte) int {
	if b == nil {
		return 1
	}
	return varintLen(int64(len(b))) + len(b)
}

func appendVarBytes(dst, b []byte) []byte {
	if b == nil {
		return binary.AppendVarint(dst, -1)
	}
	return append(binary.AppendVarint(dst, int64(len(b))), b...)
}
