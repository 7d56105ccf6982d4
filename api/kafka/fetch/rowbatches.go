package fetch

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/log"
)

// rowBatches holds the uncompressed record batches that a Fetch builds from the changes of a table.
//
// Timestamps are in milliseconds, and their type is CreateTime. With LogAppendTime, consumers apply
// the newest timestamp of a batch to all its records, so the timestamp of a record would depend on
// where a fetch started.
type rowBatches struct {
	protocol.Buffer
	builder recordbatch.Builder
	shared  *sharedBatches // is offered each completed batch, unless it is nil
	next    log.Offset     // the offset after the last record
	key     batchKey       // of the current batch; set before its first record is added
	base    int64          // is added to offsets; see stretch.shift
	lastTS  int64          // the timestamp of the last record
}

// A batch ends when it has batchBytes, and at each offset that is a multiple of batchOffsets, so
// that consumers that started at different offsets soon request the same batches.
const (
	batchOffsets = 512
	batchBytes   = 64 << 10
)

// recordOverhead is an upper bound for the size of a record without its key and value.
const recordOverhead = 64

// newRowBatches starts batches at an offset.
func newRowBatches(from log.Offset, base int64, shared *sharedBatches) *rowBatches {
	return &rowBatches{next: from, base: base, shared: shared}
}

// sealed reports whether the next record starts a batch.
func (b *rowBatches) sealed() bool { return b.builder.Empty() }

// size returns the length of the batches in bytes, which is 0 if there are no records.
func (b *rowBatches) size() int { return len(b.Bytes) }

// nextOffset returns the offset after the last record.
func (b *rowBatches) nextOffset() log.Offset { return b.next }

// reserve makes room for about n more bytes.
func (b *rowBatches) reserve(n int) {
	if len(b.Bytes)+n > batchBytes {
		b.Borrow()
	}
	b.Bytes = slices.Grow(b.Bytes, n+recordbatch.HeaderSize)
}

// add appends a record at the next offset. A nil key or value is null.
func (b *rowBatches) add(millis int64, key, value []byte, headers ...recordbatch.RecordHeader) {
	b.Bytes = b.builder.Append(b.Bytes, &recordbatch.Record{Timestamp: millis, Key: key, Value: value, Headers: headers})
	b.next++
	b.lastTS = millis
	if b.builder.Size(b.Bytes) >= batchBytes || b.next%batchOffsets == 0 {
		b.seal()
	}
}

// addWhole appends a complete batch that starts at the next offset and ends before next. The
// previous batch must be sealed.
func (b *rowBatches) addWhole(batch []byte, next log.Offset) {
	b.reserve(len(batch))
	b.Bytes, b.next = append(b.Bytes, batch...), next
}

// skipTo makes at the next offset. A gap ends the current batch.
func (b *rowBatches) skipTo(at log.Offset) {
	if at != b.next && !b.sealed() {
		b.seal()
	}
	b.next = at
}

// addEmpty appends a batch without records that ends before the next offset. It moves a consumer
// over a gap at the end of a partition. The previous batch must be sealed.
func (b *rowBatches) addEmpty(epoch int32) {
	b.addWhole(emptyBatch(b.base+int64(b.next)-1, epoch), b.next)
}

// emptyBatch returns a batch without records that covers one offset.
func emptyBatch(offset int64, epoch int32) []byte {
	const afterLength, atChecksum, afterChecksum = 12, 17, 21
	batch := (&kmsg.RecordBatch{
		FirstOffset: offset, Length: recordbatch.HeaderSize - afterLength, PartitionLeaderEpoch: epoch, Magic: 2,
		FirstTimestamp: -1, MaxTimestamp: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}).AppendTo(nil)
	binary.BigEndian.PutUint32(batch[atChecksum:], crc32.Checksum(batch[afterChecksum:], crc32.MakeTable(crc32.Castagnoli)))
	return batch
}

// seal completes the current batch.
func (b *rowBatches) seal() {
	batch := b.builder.Finish(b.Bytes, b.lastTS) // the log's timestamps never decrease
	recordbatch.Place(batch, b.base+int64(b.key.base), b.key.epoch)
	if b.shared != nil {
		b.shared.offer(b.key, batch, b.next)
	}
}

// finish returns the batches. The result is never nil, because clients reject null records.
func (b *rowBatches) finish() []byte {
	if !b.sealed() {
		b.seal()
	}
	return b.Records()
}
