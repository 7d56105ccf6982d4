package kafkarecord

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"unsafe"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Unpack returns the records of a record batch as encoded changes that insert the rows of a
// topic's table.
func Unpack(batch []byte) ([][]byte, error) {
	h, err := recordbatch.ReadHeader(batch)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, row.ErrDamaged)
	}
	u := unpacker{schema: topicSchema(), changes: make([][]byte, 0, max(0, min(int(h.Records), len(batch))))}
	u.header = row.AppendChange(nil, &row.Change{Op: row.Inserted})
	if err := recordbatch.Each(batch, math.MaxInt32, u.add); err != nil {
		return nil, fmt.Errorf("%w: %w", err, row.ErrDamaged)
	}
	return u.changes, nil
}

// topicSchema returns the prepared schema of topics, which must not be changed.
var topicSchema = sync.OnceValue(func() *row.Schema {
	s := catalog.TopicSchema()
	s.Prepare()
	return s
})

// unpacker turns records into changes.
type unpacker struct {
	schema  *row.Schema
	header  []byte // of an insertion without a key, which its row follows
	changes [][]byte
	block   []byte // room for the next changes
	values  [4]datum.Value
}

const (
	rowOverhead = 23 // bytes of a row besides its key, value and headers
	// blockBytes is allocated at once for several changes. A reader that keeps one keeps its block.
	blockBytes = 16 << 10
)

func (u *unpacker) add(r *recordbatch.Record) error {
	values := &u.values
	values[catalog.TopicKey], values[catalog.TopicValue] = blobOrNull(r.Key), blobOrNull(r.Value)
	values[catalog.TopicHeaders] = headersValue(r.Headers)
	values[catalog.TopicTimestamp] = datum.IntOf(datum.TimestampTZ, clampTime(r.Timestamp))
	size := len(u.header) + rowOverhead + len(r.Key) + len(r.Value)
	if len(r.Headers) > 0 {
		size += len(values[catalog.TopicHeaders].Str())
	}
	if cap(u.block) < size {
		u.block = make([]byte, 0, max(size, min(size*(cap(u.changes)-len(u.changes)), blockBytes)))
	}
	change, err := row.Encode(append(u.block, u.header...), u.schema, values[:])
	if err != nil {
		return err
	}
	u.changes, u.block = append(u.changes, slices.Clip(change)), change[len(change):]
	return nil
}

// blobOrNull does not copy b, so the value is valid only during the call of add.
func blobOrNull(b []byte) datum.Value {
	if b == nil {
		return datum.Value{}
	}
	return datum.StringOf(datum.Blob, unsafe.String(unsafe.SliceData(b), len(b)))
}

// clampTime converts a producer's milliseconds to microseconds within the range of a column.
func clampTime(millis int64) int64 {
	const most = 253402300799999 // the last millisecond of the year 9999
	return min(max(millis, -62135596800000), most) * 1000
}
